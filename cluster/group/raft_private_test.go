package group

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// An upgrade can change what the private fields mean, and no check at run time would notice.
func TestRaftVersionIsTheReviewedOne(t *testing.T) {
	mod, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(mod), "github.com/hashicorp/raft "+raftVersion+"\n") {
		t.Errorf(`go.mod does not require hashicorp/raft %s: follow "Upgrading Raft" in DESIGN.md`, raftVersion)
	}
}

// If the last check fails, Raft's public API may have become able to replace the private writes.
func TestPrivateFieldsOfRaftStillExist(t *testing.T) {
	config := raftConfig("a", time.Minute)
	config.LogOutput = io.Discard
	store := raft.NewInmemStore()
	_, trans := raft.NewInmemTransport("a")
	r, err := raft.NewRaft(config, &stateMachine{}, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	}()
	if _, err := privateField[int](r, "conf"); err == nil {
		t.Error("a field of another type was accepted")
	}
	if _, err := privateField[int](r, "missing"); err == nil {
		t.Error("a missing field was accepted")
	}
	timers, err := newRaftTimers(r)
	if err != nil {
		t.Fatal(err)
	}
	timers.set(time.Hour)
	got := r.ReloadableConfig()
	if got.ElectionTimeout != time.Hour || got.HeartbeatTimeout != time.Hour-wakeEarly {
		t.Errorf("Raft did not take the timeouts: %+v", got)
	}
	if err := r.ReloadConfig(got); err == nil {
		t.Error("ReloadConfig accepts the timeouts that this package needs")
	}
}
