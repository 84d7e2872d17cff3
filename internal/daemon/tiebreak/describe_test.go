package tiebreak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

// healthy returns the facts of lb1 in a pair that has settled.
func healthy(mode state.TiebreakMode) facts {
	c := pair.Condition{Series: 5, Position: pair.Position{Stance: pair.Shared}, Preflight: pair.Preflight{Done: true}}
	f := facts{self: "lb1", peer: "lb2", setting: state.Tiebreak{Mode: mode}, timeout: 300 * time.Millisecond}
	f.status = pair.Status{Pair: state.Pair{Series: 5, Tiebreak: f.setting}, Own: c, Peer: c, Active: true, Complete: true, InTouch: true}
	if mode != state.TiebreakRegister {
		f.status.Own.Stance, f.status.Peer.Stance = pair.Out, pair.Holder
	}
	return f
}

func TestDescribe(t *testing.T) {
	const register, lan, owner = state.TiebreakRegister, state.TiebreakLAN, state.TiebreakOwner
	for name, tt := range map[string]struct {
		mode   state.TiebreakMode
		change func(*facts)
		ready  bool
		says   string
	}{
		"register":                   {register, func(*facts) {}, true, "[]"},
		"lan":                        {lan, func(*facts) {}, true, "[]"},
		"owner":                      {owner, func(*facts) {}, false, "if lb2 fails"},
		"off":                        {state.TiebreakOff, func(f *facts) { f.status = pair.Status{} }, false, "no tie-breaker"},
		"a group lacks the voter":    {register, func(f *facts) { f.status.Complete = false }, false, "not in force yet"},
		"another setting is due":     {lan, func(f *facts) { f.setting.Mode = register }, false, "not in force yet"},
		"the peer has not tested":    {lan, func(f *facts) { f.status.Peer.Preflight.Done = false }, false, "not been tested"},
		"the peer's test failed":     {register, func(f *facts) { f.status.Peer.Preflight.Fault = "denied" }, false, "if lb1 fails, lb2 cannot serve, because its test of the tie-breaker fails: denied"},
		"the peer cannot save":       {register, func(f *facts) { f.status.Peer.DiskFault = "read-only" }, false, "read-only"},
		"the vote is still held":     {register, func(f *facts) { f.status.Own.Stance = pair.Holder }, false, "if lb1 fails now"},
		"the peer is a round behind": {register, func(f *facts) { f.status.Own.Round++ }, false, "not caught up"},
		"the register is on a node":  {register, func(f *facts) { f.inside = true }, false, "third machine"},
		"the holder is away":         {owner, func(f *facts) { f.status.Away = true }, false, "raftvip recover"},
		"a stand-in":                 {lan, func(f *facts) { f.status.Away, f.serving = true, true }, false, "lb2 does not respond"},
		"a hindered standby":         {lan, func(f *facts) { f.status.Away, f.hindrance = true, "ARP is blocked" }, false, "lb1 cannot take over: ARP is blocked"},
		"a distant register":         {register, func(f *facts) { f.status.Own.Preflight.Took = 370 * time.Millisecond }, true, "raftvip set --timeout 1.2s"},
	} {
		f := healthy(tt.mode)
		tt.change(&f)
		if got := describe(f); got.Ready != tt.ready || !strings.Contains(fmt.Sprint(got.Problems), tt.says) {
			t.Errorf("%s: ready %t, problems %v", name, got.Ready, got.Problems)
		}
	}
}

func TestSingleWriterIsRecognisedByItsCause(t *testing.T) {
	for _, err := range []error{
		&state.Refusal{Cause: causeSingleWriter, Message: "any wording"},
	} {
		f := healthy(state.TiebreakOwner)
		f.choosing, f.status.Peer.Preflight = true, pair.PreflightOf(0, err)
		if got := describe(f).Problems[0].Fix.String(); got != registerFix {
			t.Errorf("%v: the hint is %q", err, got)
		}
	}
}

func TestOnlyAProblemOfAStartAwaitsANode(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*facts)
		awaits string
	}{
		"the peer has not tested":    {func(f *facts) { f.status.Peer.Preflight.Done = false }, "[lb2]"},
		"this node has not tested":   {func(f *facts) { f.status.Own.Preflight.Done = false }, "[lb1]"},
		"the peer has not synced":    {func(f *facts) { f.status.Peer.Series = 0 }, "[lb1 lb2]"},
		"the vote is still held":     {func(f *facts) { f.status.Own.Stance = pair.Holder }, "[lb2]"},
		"the peer has an old pair":   {func(f *facts) { f.status.Peer.Series-- }, "[]"},
		"another setting is due":     {func(f *facts) { f.setting.Mode = state.TiebreakLAN }, "[]"},
		"a group lacks the voter":    {func(f *facts) { f.status.Complete = false }, "[]"},
		"the peer's test has failed": {func(f *facts) { f.status.Peer.Preflight.Fault = "denied" }, "[]"},
	} {
		f := healthy(state.TiebreakRegister)
		tt.change(&f)
		if got := describe(f).Problems; len(got) != 1 || fmt.Sprint(got[0].Awaits) != tt.awaits {
			t.Errorf("%s: describe finds %+v; want one problem that awaits %s", name, got, tt.awaits)
		}
	}
}
