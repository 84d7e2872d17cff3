package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A share is the recorded register of a pair. TestRollingUpgradeOfAPair uses the real driver.
type share struct {
	mu  sync.Mutex
	dir string
}

func (s *share) path(cell string) string {
	return filepath.Join(s.dir, "raftvip-cells", strings.ReplaceAll(cell, "/", "+")+".cell")
}

func (s *share) Run(ctx context.Context) error { <-ctx.Done(); return nil }

func (s *share) Create(_ context.Context, cell, value string) (created bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := os.Stat(s.path(cell)); err == nil {
		return false, nil
	}
	return true, os.WriteFile(s.path(cell), register.Encode(value), 0o600)
}

func (s *share) Read(_ context.Context, cell string) (value string, found bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	content, err := os.ReadFile(s.path(cell))
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	} else if err != nil {
		return "", false, err
	}
	value, err = register.Decode(content)
	return value, true, err
}

// A pairNode is a node of a recorded pair.
type pairNode struct {
	*cluster.Node
	keeper *pair.Keeper
	start  func()
	round  uint64 // the round in the recorded data
}

// openPairNode opens a node, and checks its record against what the old version said of it.
func openPairNode(t *testing.T, lan network, dir string, cells *share, member api.Node, stance pair.Stance) pairNode {
	var status api.Status
	if err := json.Unmarshal(read(t, filepath.Join(dir, member.Name+".json")), &status); err != nil {
		t.Fatal(err)
	}
	said := status.Tiebreak
	record := must((&pair.File{Path: filepath.Join(dir, member.Name, "raft", "default", "pair")}).Load())(t)
	if record.Stance != stance || said.Nodes[0].Stance != string(stance) || record.Round != said.Round || record.Tiebreak.String() != said.Setting {
		t.Fatalf("%s has the record %+v, want the stance %s and %+v", member.Name, record, stance, said)
	}
	keeper := pair.NewKeeper(pair.Config{
		Log: slog.New(slog.DiscardHandler), Now: boottime.Now, Fit: func() (fit, outdone bool) { return true, false },
		Open: func(string) (pair.Register, error) { return cells, nil },
	})
	node, start := lan.open(t, filepath.Join(dir, member.Name), member.Address, keeper)
	b := must(node.Backup())(t)
	requireFacts(t, b, readReport(t, dir).all())
	if inLog := b.Default().State.Pair; inLog != record.Pair {
		t.Errorf("%s has the pair %+v in its log, and %+v in its record", member.Name, inLog, record.Pair)
	}
	return pairNode{node, keeper, start, record.Round}
}

func (n pairNode) await(t *testing.T, what string, ok func(pair.Status) bool) {
	t.Helper()
	timeout := time.After(time.Minute)
	for changed := n.keeper.Changed(); !ok(n.keeper.Status()); changed = n.keeper.Changed() {
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("timed out waiting for %s: %+v", what, n.keeper.Status())
		}
	}
}

// requireRaisedTimeout waits until a node has read the pauses that the old version recorded. Without
// them it would have no floor. The sample ages, so the floor may have fallen by a step.
func requireRaisedTimeout(t *testing.T, n *cluster.Node, said api.Cluster) {
	t.Helper()
	raised := func(r cluster.SeenReport) bool { return r.Auto.Floor.Seconds() >= said.HeartbeatTimeout/2 }
	for end := time.Now().Add(time.Minute); !slices.ContainsFunc(n.Reports(), raised); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the pauses that raised the timeout to %vs are lost: %+v", said.HeartbeatTimeout, n.Reports())
		}
	}
}

// TestOldPairDataDirectoriesOpen opens both nodes of a pair in which lb1 failed and lb2 then stopped. lb2
// must still hold the third vote, and lb1 must rejoin the same pair.
func TestOldPairDataDirectoriesOpen(t *testing.T) {
	for _, version := range archivesOf(isPair) {
		other := pair.Out
		if strings.HasSuffix(version, "-register") { // lb1 failed before it could learn that it had lost the vote
			other = pair.Shared
		}
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, "testdata/written/"+version+".tar.gz")
			members, lan, cells := readReport(t, dir).status.Nodes, network{}, &share{dir: filepath.Join(dir, "register")}
			lb1 := openPairNode(t, lan, dir, cells, members[0], other)
			lb2 := openPairNode(t, lan, dir, cells, members[1], pair.Holder)
			requireSettings(t, version, readReport(t, dir).status.Cluster.FeatureLevel, lb1.Node, lb2.Node)
			recorded := must(lb2.Backup())(t).Default().State.Pair

			lb2.start()
			requireCommit(t, lb2.Node)
			lb1.start()
			requireCommit(t, lb1.Node, lb2.Node)
			for _, n := range []pairNode{lb1, lb2} {
				n.await(t, "the recorded pair", func(s pair.Status) bool { return s.InTouch && s.Pair == recorded })
			}
			if said := readReport(t, dir).status.Cluster; !said.Heartbeat.FallsAfter.IsZero() {
				requireRaisedTimeout(t, lb2.Node, said)
			}
			if recorded.Tiebreak.Register == "" {
				return
			}
			if result := lb1.keeper.TestRegister(t.Context()); result.Fault != "" {
				t.Errorf("the recorded register is refused: %s", result.Fault)
			}
			if winner, _, err := cells.Read(t.Context(), fmt.Sprintf("%s/%d", recorded.Cells, lb2.round)); err != nil || !strings.HasPrefix(winner, members[1].ID+" ") {
				t.Errorf("the cell of round %d holds %q, want the ID of lb2: %v", lb2.round, winner, err)
			}
		})
	}
}
