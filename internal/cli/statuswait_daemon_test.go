package cli_test

import (
	"testing"
	"time"

	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestStatusWaitReturnsWhenTheOtherNodeMayBeRestarted(t *testing.T) {
	operate(t, func(o operator) {
		all := o.Start(dt.File(150), dt.File(100))
		owner, standby := all[0], all[1]
		standby.Stop()
		time.Sleep(2 * time.Second)
		gone := try(owner, "status --wait 5s")
		o.must(gone.is(1))
		o.must(containsAll(gone.stderr, "waiting, because ", "error: do not restart another node: after 5s"))

		back := make(chan struct{})
		time.AfterFunc(4*time.Second, func() { defer close(back); standby.Start() })
		waited := try(standby, "status --wait 1m")
		<-back
		o.must(waited.is(0))
		o.must(containsAll(waited.stderr, "waiting, because "))
		owner.Stop()
		o.AwaitOwner(dt.VIP, standby)

		owner.Start()
		o.run(owner, "status --wait 1m")
		o.run(owner, "drain")
		drained := try(owner, "status --wait 2s")
		o.must(drained.is(1))
		o.must(containsAll(drained.stderr, "n1 cannot own: ", "--allow-ineligible"))
		o.run(owner, "status --wait 2s --allow-ineligible")
	})
}

func TestStatusWaitPassesOnASingleNode(t *testing.T) {
	operate(t, func(o operator) {
		got := try(o.Start(dt.File(100))[0], "status --wait 10s")
		o.must(got.is(0))
		o.must(containsAll(got.stdout, "degraded"))
	})
}
