package daemon

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// A failure in the last phase must still release the addresses before the cluster is left.
func TestSupervisorStopsInOrder(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		var order []string
		// An earlier phase takes longer to stop, so only waiting for it gives the right order.
		stopsIn := func(name string, p phase, d time.Duration) task {
			return task{name, p, infallible(func(ctx context.Context) {
				<-ctx.Done()
				time.Sleep(d)
				order = append(order, name)
			})}
		}
		broken := errors.New("broken")
		err := newSupervisor(t.Context()).run([]task{
			stopsIn("cluster", phaseCluster, time.Second),
			stopsIn("addresses", phaseAddresses, time.Minute),
			stopsIn("connections", phaseConnections, 10*time.Minute),
			stopsIn("owner", phaseOwnership, time.Hour),
			{"socket", phaseCluster, func(context.Context) error { return broken }},
		}, func(phase) { order = append(order, "stopped") })
		if want := []string{"owner", "stopped", "connections", "stopped", "addresses", "stopped", "cluster", "stopped"}; !slices.Equal(order, want) {
			t.Errorf("the order is %v, want %v", order, want)
		}
		if !errors.Is(err, broken) || err.Error() != "socket: broken" {
			t.Errorf("the error is %v", err)
		}
	})
}
