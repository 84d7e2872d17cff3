package metrics

import (
	"io"
	"regexp"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// Releases of hashicorp/raft report to different packages, so only the real library shows that its figures arrive.
func TestRaftsOwnFiguresAreCounted(t *testing.T) {
	s, _ := timed()
	s.Timings = NewTimings()
	testutil.Must(t, s.Timings.FollowRaft())

	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "lb1", io.Discard
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = 20*time.Millisecond, 20*time.Millisecond, 20*time.Millisecond
	store := raft.NewInmemStore()
	address, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	testutil.Must(t, err)
	defer func() { testutil.Must(t, r.Shutdown().Error()) }()
	testutil.Must(t, r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: address}}}).Error())
	<-r.LeaderCh()
	testutil.Must(t, r.Apply([]byte("entry"), 0).Error())

	page := scrape(t, s)
	for _, name := range []string{"raftvip_raft_commit_duration_seconds", "raftvip_raft_log_write_duration_seconds"} {
		if !regexp.MustCompile(`(?m)^` + name + `_count [1-9]`).MatchString(page) {
			t.Errorf("%s has counted nothing", name)
		}
	}
}
