package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// Only n1's file has moved the second address to another instance, so in n2's file one instance spans two groups.
func TestFailingCheckCountsForEachGroupWithAnAddressOfItsInstance(t *testing.T) {
	const head = "raft {\n ownership separate\n}\n"
	const failing, tracks = "vrrp_script gone {\nscript \"</nonexistent\"\n}\n", "track_script {\ngone\n}"
	both := func(priority int, lines ...string) string {
		return daemontest.File(priority, append(lines, "virtual_ipaddress_excluded {", second.String()+"/24", "}")...)
	}
	for _, spans := range []bool{true, false} {
		t.Run(fmt.Sprint("spans ", spans), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := w.Start(head+both(150), head+failing+both(100, tracks))
				w.AwaitOwner(second, all[0])
				mustReload(t, all[0], head+daemontest.File(150)+blog(50))
				want := all[0]
				if !spans {
					want = all[1]
					mustReload(t, all[1], head+failing+daemontest.File(100, tracks)+blog(100))
				}
				time.Sleep(15 * time.Second)
				if got := w.Owner(second); got != want {
					t.Errorf("%v owns the second address, want %v", got, want)
				}
			})
		})
	}
}
