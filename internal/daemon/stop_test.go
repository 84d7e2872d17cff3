package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// restartTogether restarts daemons as systemd does, each one skew after the one before.
func restartTogether(skew time.Duration, all ...*daemontest.Machine) {
	const tick, startTakes = 10 * time.Millisecond, 100 * time.Millisecond
	down := make([]time.Duration, len(all))
	for now := time.Duration(0); now < 10*time.Second; now += tick {
		for i, m := range all {
			if now == time.Duration(i)*skew {
				m.Terminate()
			}
			if !m.Running() {
				if down[i] += tick; down[i] == startTakes {
					m.Start()
				}
			}
		}
		time.Sleep(tick)
	}
}

func TestRestartOfBothDaemonsKeepsTheOwnerAndItsConnections(t *testing.T) {
	for _, priority := range []int{100, 150} {
		for _, skew := range []time.Duration{-50, -10, 0, 10, 200, 500} {
			skew *= time.Millisecond
			t.Run(fmt.Sprint(priority, " standby after ", skew), func(t *testing.T) {
				if skew.Abs() != 10*time.Millisecond {
					testutil.Long(t)
				}
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					all := w.Start(daemontest.File(priority, "nopreempt"), daemontest.File(100, "nopreempt"))
					w.AwaitHealthy(all...)
					owner, standby := all[0], all[1]
					owner.Connect(daemontest.VIP)
					if skew < 0 {
						restartTogether(-skew, standby, owner)
					} else {
						restartTogether(skew, owner, standby)
					}
					if events := standby.Events(); mentions(events, "answers") {
						t.Fatalf("the standby was promoted: %q", events)
					}
					if events := owner.Events(); mentions(events, "reset connection") {
						t.Errorf("the owner has ended its connection: %q", events)
					}
					w.AwaitOwner(daemontest.VIP, owner)
					w.AwaitHealthy(all...)
				})
			})
		}
	}
}

func TestRestartOfBothDaemonsKeepsTheOwnerOfEachGroup(t *testing.T) {
	testutil.Long(t)
	db := strings.NewReplacer("WEB", "DB", "51", "52").Replace(onlySecond(100))
	file := "raft {\n ownership separate\n}\n" + daemontest.File(100) + db
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(file, file)
		w.AwaitHealthy(all...)
		if w.Owner(second) == w.Owner(daemontest.VIP) {
			daemontest.Must[api.TransferResult](all[0], api.PathTransfer, api.TransferRequest{Group: "DB"})
		}
		time.Sleep(5 * time.Second)
		webOwner, dbOwner, before := w.Owner(daemontest.VIP), w.Owner(second), w.Takeovers()
		webOwner.Connect(daemontest.VIP)
		dbOwner.Connect(second)
		restartTogether(20*time.Millisecond, all...)
		if takeovers := w.Takeovers() - before; takeovers != 2 || w.Owner(daemontest.VIP) != webOwner || w.Owner(second) != dbOwner {
			t.Errorf("%v and %v own after %d takeovers, want %v and %v", w.Owner(daemontest.VIP), w.Owner(second), takeovers, webOwner, dbOwner)
		}
	})
}
