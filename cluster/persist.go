package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/wait"
)

// persisted is what this node has written to its data directory, apart from Raft's files.
type persisted struct {
	fault atomic.Pointer[string] // see CacheFault
	// cache is what is on disk, and reported the state version that the node may report. Readers
	// do not take mu, because they must not wait for the disk.
	cache    atomic.Pointer[store.Cache]
	reported atomic.Uint64

	// mu guards the fields below, and serializes writes to the data directory.
	mu      sync.Mutex
	version uint64    // the newest state version that persist has finished with
	at      time.Time // when the cache was written
	marked  bool      // see mark
}

// mark records on disk that this identity has a log, before anything depends on that log.
func (n *Node) mark() error {
	if n.persisted.marked {
		return nil
	}
	if err := n.opts.DataDir.MarkLog(); err != nil {
		return err
	}
	n.persisted.marked = true
	return nil
}

// cacheEvery is how often the cache is written if only the state version has changed. The version
// is compared with the log at the next start, and need not be the latest.
const cacheEvery = 10 * time.Second

// keepPersisted keeps the cache on disk up to date until ctx ends. No other loop waits for that.
func (n *Node) keepPersisted(ctx context.Context) {
	ticks := wait.NewTicker(reports.Interval)
	defer ticks.Stop()
	for {
		changed := n.Changed()
		version := n.keep()
		before := n.persisted.reported.Swap(version)
		if version != before && (n.leaderAwaitsVersion() || n.reports.Understates(version)) {
			n.reports.Wake()
		}
		select {
		case <-changed:
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}

// leaderAwaitsVersion reports whether this node's next report may complete its promotion, or a
// change of the heartbeat timeout.
func (n *Node) leaderAwaitsVersion() bool {
	h := n.State().Heartbeat
	return h.Current != h.Previous || !slices.Contains(n.group.Voters(), n.opts.Identity.NodeID)
}

// keep calls persist and records any failure for CacheFault.
func (n *Node) keep() (version uint64) {
	version, err := n.persist()
	text := ""
	if err = cmp.Or(err, n.pauses.Save()); err != nil {
		text = "cannot write the data directory: " + err.Error()
	}
	if before := n.persisted.fault.Swap(&text); text != "" && (before == nil || *before != text) {
		n.log.Error("cannot write the data directory", "error", err)
	}
	return version
}

// CacheFault returns why this node cannot write its cache of the state to disk, or "". The node still
// takes part, because other nodes rely only on what it has written.
func (n *Node) CacheFault() string {
	if text := n.persisted.fault.Load(); text != nil {
		return *text
	}
	return ""
}

// persist writes what this node must remember before it may report a state as applied. It returns
// the version that it may report.
func (n *Node) persist() (uint64, error) {
	n.persisted.mu.Lock()
	defer n.persisted.mu.Unlock()
	s, old := n.State(), n.persisted.cache.Load()
	pasts, members, names := n.holders.Progress(), n.port.Book.Remembered(n.opts.Identity.NodeID), n.port.Names.Worked()
	moved := !maps.EqualFunc(members, old.Members, slices.Equal) || !maps.Equal(names, old.Names)
	groupPasts := n.holders.GroupProgress(func(id string) bool { return n.Group(id) != nil })
	advanced := !maps.Equal(pasts, old.Progress) || !maps.EqualFunc(groupPasts, old.GroupProgress, identity.GroupProgress.Equal)
	if !s.Founded() || s.Version == n.persisted.version && !moved && !advanced {
		return n.persisted.version, nil
	}
	if s.Version < old.Version {
		// The log is still being replayed after a start, and the cache on disk is newer.
		return s.Version, nil
	}
	if err := n.mark(); err != nil {
		return n.persisted.version, err
	}
	cache := store.Cache{Heartbeat: s.Heartbeat, Version: s.Version, Progress: pasts, GroupProgress: groupPasts, Members: members, Names: names}
	for _, node := range s.SortedNodes() {
		if node.ID != n.opts.Identity.NodeID {
			cache.Addresses = append(cache.Addresses, node.Address)
		}
	}
	if due := time.Since(n.persisted.at) >= cacheEvery; due || cache.Heartbeat != old.Heartbeat || !slices.Equal(cache.Addresses, old.Addresses) {
		if err := n.opts.DataDir.WriteCache(cache); err != nil {
			return n.persisted.version, err
		}
		n.persisted.cache.Store(&cache)
		n.persisted.at = time.Now()
	}
	// A leader that is told this version relies on its promise length, and on the end of all longer
	// leases.
	if !n.setTiming(s.Version, s.Heartbeat) {
		return n.persisted.version, nil
	}
	n.persisted.version = s.Version
	return s.Version, nil
}
