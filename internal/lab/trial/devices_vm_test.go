//go:build vm

package trial

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFrozenOwnerIsSilentOnEveryDeviceKind: on each kind of interface a frozen owner falls silent and another takes over, and
// a bond's failover moves nothing.
func TestFrozenOwnerIsSilentOnEveryDeviceKind(t *testing.T) {
	for _, stack := range netlab.Stacks() {
		for _, guard := range []string{"bpf", "nft"} {
			t.Run(stack.Name+"/"+guard, func(t *testing.T) {
				path, pins := setup(t)
				netlab.NeedsGuard(t, guard)
				for _, f := range stack.Features() {
					netlab.Needs(t, f)
				}
				r := open(t, Raftvip{Binary: path, Guard: guard, PinDir: pins, Ranked: true}, Setup{Stack: &stack, PeerNetwork: true, Interval: vmInterval})
				// A client that sees no gap has never been answered.
				if res := mustTry(t, r, named(t, "freeze")[0]); !res.OK() || res.Gap == 0 || res.Gap > 3*res.Detection+res.Stall {
					t.Errorf("%+v", res)
				}
				if stack.Redundant {
					bondFailsOver(t, r)
				}
				netlab.MustHoldP1(t, r.Prober)
				// Answers of the devices beneath eth0 are seen only where they arrive.
				testutil.Must(t, netlab.CheckP1(r.Prober.Answers(), vmInterval).Err())
			})
		}
	}
}

// bondFailsOver pulls the owner's cables in turn, so that the active one is among them.
func bondFailsOver(t *testing.T, r *Rig) {
	for cable := range 2 {
		res := mustTry(t, r, Fault{Name: fmt.Sprint("cable ", cable), inject: func(_ context.Context, r *Rig, owner *netlab.Host) (undo, error) {
			return func(context.Context) error { return r.Lab.SetCable(owner, cable, true) }, r.Lab.SetCable(owner, cable, false)
		}})
		if !res.OK() || res.Moves > 0 || res.Gap > 300*time.Millisecond+res.Stall {
			t.Errorf("%+v", res)
		}
	}
}

// TestNetemMeasuresABadNetwork measures what a bad network between the nodes costs while all of them are well, beside
// keepalived at about the same detection time, and logs the results as rows. It
// fails if raftvip has two owners, or does not settle when the network is well again.
func TestNetemMeasuresABadNetwork(t *testing.T) {
	const lasts, interval = 20 * time.Second, 20 * time.Millisecond
	path, pins := setup(t)
	netlab.Needs(t, netlab.Netem)
	impairments := []string{
		"loss 1%", "loss 10%", "loss 30%", "delay 10ms 5ms",
		"duplicate 1%", "duplicate 30%", "delay 10ms reorder 1%", "delay 10ms reorder 30%",
	}
	t.Logf("| | %s |", strings.Join(impairments, " | "))
	for _, heartbeat := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		advert := (heartbeat * 10 / 36).Round(10 * time.Millisecond) // a backup waits for 3.6 of them
		for _, p := range []Product{Raftvip{Binary: path, PinDir: pins, Heartbeat: heartbeat, Ranked: true}, Keepalived{Version: 3, Advert: advert}} {
			t.Run(p.Name(), func(t *testing.T) {
				r := open(t, p, Setup{V4: 1, PeerNetwork: true, Interval: interval})
				row := "| " + p.Name()
				for _, netem := range impairments {
					testutil.Must(t, r.Lab.Impair(t.Context(), netlab.Peer, netem))
					from := boottime.Now()
					time.Sleep(lasts)
					answers := r.Prober.Since(from)
					var silent time.Duration
					for _, s := range netlab.Silences(answers, r.VIPs, from, boottime.Now(), 5*interval/2) {
						silent += s.To - s.From
					}
					row += fmt.Sprintf(" | %d / %d / %d", takeovers(answers, r.Lab.Node(0).Name(), 5*interval/2),
						silent.Milliseconds(), netlab.CheckP1(answers, interval).Overlap.Milliseconds())
					testutil.Must(t, r.Lab.Repair(t.Context(), netlab.Peer))
					_, err := r.Settle(t.Context())
					testutil.Must(t, err)
				}
				t.Log(row + " |")
				if r.System.Strict() {
					netlab.MustHoldP1(t, r.Prober)
				}
			})
		}
	}
}

// takeovers counts how often a node other than the best one began to answer after a pause.
func takeovers(answers []netlab.Answer, best string, pause time.Duration) (n int) {
	last := map[string]time.Duration{}
	for _, a := range answers {
		if a.Holder != best && a.At-last[a.Holder] > pause {
			n++
		}
		last[a.Holder] = a.At
	}
	return n
}
