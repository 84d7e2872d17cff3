package daemon

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/placement"
)

// refuseRival keeps the daemon from starting beside a keepalived that has the same addresses. The
// guard would silence them, unless the daemon is passive.
func (d *Daemon) refuseRival(c *config.Config) error {
	if passive, err := d.awaitsKeepalived(c); passive || err != nil {
		return err
	}
	rival, doubt := keepalived.Rival(d.env.Machine.Keepalived(), placement.FileAddresses(c))
	if rival != "" {
		return errors.New(rival + "; take over with raftvip migrate, or stop and disable it")
	}
	if doubt != "" {
		d.log.Warn("configuration", "reason", doubt)
	}
	return nil
}

// besideFresh is how long a search for keepalived is reused. It reads the whole process table.
const besideFresh = 5 * time.Second

// beside caches what a keepalived on this machine, or its absence, means for the file in force.
type beside struct {
	mu                sync.Mutex
	at                time.Time
	file              *config.Config
	rival, unbalanced string
}

// fileStatus is the status of the file, with the findings about keepalived.
func (d *Daemon) fileStatus() api.Config {
	st, c, b := d.file.Status(), d.file.Config(), &d.beside
	st.Migrated = configfile.Migrated(c)
	st.Migrating = st.Migrated && c.Stage.SpeaksVRRP()
	st.Passive = d.succession.passive.Load()
	if d.kernel.Witness() || st.Passive {
		return st
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file != c || time.Since(b.at) > besideFresh {
		running, addresses := d.env.Machine.Keepalived(), placement.FileAddresses(c)
		if d.node != nil {
			addresses = append(addresses, d.node.State().VirtualAddresses()...)
		}
		b.at, b.file, b.rival, b.unbalanced = time.Now(), c, cmp.Or(keepalived.Rival(running, addresses)), keepalived.Unbalanced(running, c)
	}
	st.Rival, st.Unbalanced = b.rival, b.unbalanced
	return st
}

// stagePoll is how often a migrating node looks for changes of the voters.
const stagePoll = 200 * time.Millisecond

// followMigration keeps the stage of a migrated node in step with the cluster.
func (d *Daemon) followMigration(ctx context.Context) {
	for {
		changed := d.node.Changed()
		if err := d.restage(); err != nil {
			d.file.Refuse(err)
		}
		var poll <-chan time.Time
		if d.file.Config().Stage.SpeaksVRRP() {
			poll = time.After(stagePoll)
		}
		select {
		case <-changed:
		case <-poll:
		case <-ctx.Done():
			return
		}
	}
}

func (d *Daemon) restage() error {
	if !configfile.Migrated(d.file.Config()) {
		return nil
	}
	d.reloading.Lock()
	defer d.reloading.Unlock()
	s, c, votes := d.node.LastKnownState(), d.file.Config(), d.node.Suffrages()
	joining := false
	for id, n := range s.Nodes {
		// A member that leaves loses its vote first, but it has reported.
		reported := slices.ContainsFunc(d.node.Reports(), func(r cluster.SeenReport) bool { return r.NodeID == id })
		// A machine that migrates in place joins drained, and keeps its addresses.
		awaitsTakeover := !n.Witness && !n.Drained && !reported
		joining = joining || awaitsTakeover && votes[id] != cluster.SuffrageVoter
	}
	stage := configfile.StageIn(s, c, joining && votes[d.node.Self().NodeID] == cluster.SuffrageVoter)
	if stage == c.Stage {
		return nil
	}
	return d.file.Restage(stage)
}
