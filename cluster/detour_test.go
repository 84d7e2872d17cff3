package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// The leader loses the way to its peer's advertised address, and finds the peer on a second LAN.
func TestConnectionsReturnToTheAdvertisedAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var token pki.Token
		lb1, _ := startFirst(t, &token)
		testutil.Eventually(t, "founded", func() bool { return lb1.State().Founded() })
		lb2 := joinMember(t, "lb2", lb1, token)
		testutil.Eventually(t, "two voters", func() bool { return voters(lb1) == 2 && voters(lb2) == 2 })
		advertised, substitute := lb2.Advertise(), newMemoryAddress()
		uses := func(address string) bool { return slices.Contains(lb1.port.Remotes(lb1.Self().NodeID), address) }
		hasLease := func() bool { return time.Duration(lb1.sink.until.Load()) > boottime.Now() }

		listener, _ := memoryNet.listeners.LoadAndDelete(advertised)
		memoryNet.listeners.Store(substitute, listener)
		testutil.Must(t, lb1.SetPeerAddresses([]string{substitute}))
		lb1.port.CutOff(lb2.Self().NodeID)
		testutil.Eventually(t, "the substitute is in use", func() bool { return uses(substitute) })
		testutil.Eventually(t, "lb1 leads", func() bool {
			if leading(lb1, lb2) == lb2 {
				t.Log("hand-over:", lb2.Group(state.DefaultGroup).Transfer(t.Context(), lb1.Self().NodeID, "test", false))
			}
			return leading(lb1, lb2) == lb1
		})

		for range 600 {
			time.Sleep(100 * time.Millisecond)
			if lb1.Detour(lb2.Self().NodeID) != substitute || !hasLease() {
				t.Error("the node has left the only address that works")
				break
			}
		}

		// A handshake there takes longer than the lease lasts.
		memoryNet.onDial.Store(advertised, func() { time.Sleep(400 * time.Millisecond) })
		memoryNet.listeners.Store(advertised, listener)
		for range 600 {
			time.Sleep(10 * time.Millisecond)
			if !hasLease() {
				t.Fatal("the lease has lapsed")
			}
		}
		// The connection with which the node has looked for its peer is idle, and carries no call to a member.
		lb1.seeker.Close()
		if uses(substitute) || !uses(advertised) {
			t.Errorf("connections go to %v, want only %s", lb1.port.Remotes(lb1.Self().NodeID), advertised)
		}
	})
}
