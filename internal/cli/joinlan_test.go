package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/network/advertise"
)

func TestHintOfAJoinOnAnotherLAN(t *testing.T) {
	founder := []state.NodeRecord{{Name: "lb1", Address: "10.0.2.15:7355"}}
	for own, want := range map[string]string{
		"10.0.2.16": `write "advertise 10.0.2.16:7400" in its raft block`,
		"10.0.2.15": `in the raft block of lb1, write "advertise" and its ADDRESS:PORT on the LAN of 192.168.56.12`, // as under Vagrant
	} {
		w, _ := otherLANWarning(store.Identity{Name: "lb2", Chosen: "192.168.56.12:7400"}, founder, []advertise.OtherLAN{{Own: netip.MustParseAddr(own)}})
		if !strings.Contains(w.Hint, want) || !strings.Contains(w.Hint, `change "listen" too`) {
			t.Errorf("with the address %s: %+v", own, w)
		}
	}
}

func TestWarningsOfJoinSayWhereTheManualIs(t *testing.T) {
	for hint, want := range map[string]int{"move the witness (docs/cards.md)": 1, "move the witness": 0} {
		var said strings.Builder
		w := cluster.JoinWarning{Text: "one cable carries all votes", Hint: hint}
		warnOfLayout(&said, store.Identity{Chosen: "127.0.0.1:7355"}, config.Default("lb2"), cluster.JoinAnswer{Warnings: []cluster.JoinWarning{w, w}})
		if got := strings.Count(said.String(), display.ManualNote); got != want {
			t.Errorf("warnOfLayout with the hint %q prints the note %d times, want %d:\n%s", hint, got, want, &said)
		}
	}
}
