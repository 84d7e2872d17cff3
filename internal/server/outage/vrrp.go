package outage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// This file records the moves between the cluster and the VRRP routers outside it.

// IsVRRP reports whether an entry is such a move. It has Loss set for the same reason as an outage.
func IsVRRP(m state.Move) bool { return m.Loss && cause.Of(m.Reason) == cause.VRRP }

// maxMasters is the longest name that the history keeps whole.
const maxMasters = 64

// A mastership says which router serves an instance.
type mastership struct {
	master, instance string
	priority         int
	// replaced is the router that has left the instance to this node, or nil. gap is its longest possible silence.
	replaced *api.VRRPMaster
	gap      time.Duration
	// inherited means that this node continues for a keepalived on its machine.
	inherited bool
}

// mastershipOf reads a virtual router of the leader self. It reports false while a move is under way.
func mastershipOf(v api.VirtualRouter, self string) (_ mastership, settled bool) {
	if v.Up {
		m := mastership{master: self, instance: v.Instance, priority: v.Priority, inherited: v.Inherited}
		if last := v.LastMaster; last != nil && last.Priority >= v.Priority {
			m.replaced, m.gap = last, v.MasterDown
		}
		return m, true
	}
	other := v.Master
	if v.Preempting {
		other = v.LastMaster
	}
	if other == nil || other.Node != "" {
		return mastership{}, false
	}
	return mastership{master: other.Address.String(), instance: v.Instance, priority: other.Priority}, true
}

func (m mastership) String() string {
	if m.inherited {
		return fmt.Sprintf("raftvip has replaced keepalived on %s; %s did not move", m.master, m.instance)
	}
	text := fmt.Sprintf("%s is the master of %s with priority %d", m.master, m.instance, m.priority)
	if m.replaced != nil {
		return fmt.Sprintf("%s has resigned or fallen silent; %s", m.replaced.Address, text)
	}
	return text
}

// vrrpMove returns the entry that a group's history lacks, as its leader self sees the virtual routers.
// It reports false if there is none.
func vrrpMove(s *state.State, group, self string, routers []api.VirtualRouter) (state.Move, bool) {
	var masters, clauses []string
	var gap time.Duration
	inherited := false
	for _, v := range routers {
		m, settled := mastershipOf(v, self)
		if !settled {
			return state.Move{}, false
		}
		gap, inherited = cmp.Or(m.gap, gap), inherited || m.inherited
		if !slices.Contains(masters, m.master) {
			masters, clauses = append(masters, m.master), append(clauses, m.String())
		}
	}
	from, to := lastMasters(s, group), display.Truncate(strings.Join(masters, ","), maxMasters)
	_, wasMember := s.NodeByName(from)
	withinCluster := to == self && (from == "" && !inherited || wasMember)
	if to == "" || to == from || withinCluster {
		return state.Move{}, false
	}
	last, _ := s.LastMove(group)
	switch {
	case wasMember: // the group may have moved within the cluster since
		from = cmp.Or(last.To, last.From)
	case inherited:
		from = ""
	}
	return state.Move{Group: group, Term: last.Term, From: from, To: to, Loss: true, Gap: gap, Reason: cause.VRRP.Text() + strings.Join(clauses, "; ")}, true
}

// missedMaster returns the entry of a router that was master only between two looks of the leader, and that the leader
// has replaced since. now is as boottime.Now, and wall is the same instant.
func missedMaster(s *state.State, group string, routers []api.VirtualRouter, now time.Duration, wall time.Time) (state.Move, bool) {
	for _, v := range routers {
		age := now - v.Replaced
		justReplaced := v.Replaced > 0 && age <= v.MasterDown+outageSlack
		if !justReplaced || !v.Up || v.Inherited {
			continue
		}
		at := wall.Add(-age)
		var owner, masters state.Move
		for _, m := range s.Moves {
			switch {
			case m.Group != group:
			case IsVRRP(m):
				masters = m
			case !m.Loss && m.At.Before(at):
				owner = m
			}
		}
		if _, isMember := s.NodeByName(masters.To); masters.At.Before(at) && (isMember || masters.To == "") {
			other := mastership{master: v.LastMaster.Address.String(), instance: v.Instance, priority: v.LastMasterBest}
			reason := cause.VRRP.Text() + other.String()
			return state.Move{Group: group, Term: owner.Term, From: cmp.Or(owner.To, owner.From), To: other.master, At: at, Loss: true, Reason: reason}, true
		}
	}
	return state.Move{}, false
}

// lastMasters returns who serves according to the last such entry, or "".
func lastMasters(s *state.State, group string) string {
	for _, m := range slices.Backward(s.Moves) {
		if m.Group == group && IsVRRP(m) {
			return m.To
		}
	}
	return ""
}

// followVRRP records a change of a group's VRRP masters. It reports whether this node has to poll again.
func (r *recorder) followVRRP(ctx context.Context, t Group) bool {
	hybrid := make(map[string]bool)
	for _, in := range t.State.Instances {
		if in.VRRP != "" {
			hybrid[in.Name] = true
		}
	}
	if !t.Leading || len(hybrid) == 0 {
		return false
	}
	routers := slices.DeleteFunc(r.Routers(), func(v api.VirtualRouter) bool { return !hybrid[v.Instance] })
	m, moved := missedMaster(t.State, t.Name, routers, boottime.Now(), time.Now())
	if !moved {
		m, moved = vrrpMove(t.State, t.Name, r.Cluster().Nodes[r.Self].Name, routers)
	}
	if moved {
		r.write(ctx, t, state.Command{Move: &m})
	}
	return true
}
