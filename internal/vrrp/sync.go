package vrrp

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
)

// A vrrp_sync_group is master in all its instances or in none. Each of them has a machine that
// becomes master only when it is entitled, and is entitled when all of them would be master.

// syncOf returns the vrrp_sync_group of an instance with the names of those members that speak
// VRRP as it does, or nil if it is alone.
func syncOf(c *config.Config, in *config.Instance) (group string, members []string) {
	for _, other := range c.Instances {
		if in.SyncGroup != "" && other.SyncGroup == in.SyncGroup && other.VRRP != nil && other.VRRP.Mode == in.VRRP.Mode {
			members = append(members, other.Name)
		}
	}
	if len(members) < 2 {
		return "", nil
	}
	return in.SyncGroup, members
}

// A plainGroup is a vrrp_sync_group of instances with "vrrp only".
type plainGroup struct {
	name    string
	members []*plainRouter
}

func (p *Plain) syncGroups(c *config.Config) (groups []plainGroup) {
	for _, vr := range p.routers {
		if vr.instance == nil {
			continue
		}
		name, members := syncOf(c, vr.instance)
		if members == nil {
			continue
		}
		i := slices.IndexFunc(groups, func(g plainGroup) bool { return g.name == name })
		if i < 0 {
			i, groups = len(groups), append(groups, plainGroup{name: name})
		}
		groups[i].members = append(groups[i].members, vr)
	}
	return groups
}

// share applies one member's obstacle to all members. A fault outranks a temporary obstacle.
func (g plainGroup) share() {
	var worst *plainDecision
	for _, vr := range g.members {
		d := decidePlain(vr.inputs)
		if d.runs || worst != nil && (worst.state == stateFault || d.state != stateFault) {
			continue
		}
		d.why = fmt.Sprintf("vrrp_sync_group %s: instance %s: %s", g.name, vr.name, d.why)
		worst = &d
	}
	for _, vr := range g.members {
		vr.inputs.group = worst
	}
}

// decide lets all members become master, or none.
func (g plainGroup) decide() {
	willing := !slices.ContainsFunc(g.members, func(vr *plainRouter) bool { return vr.speaker == nil || !vr.speaker.Status().Willing })
	for _, vr := range g.members {
		switch {
		case willing:
			vr.speaker.BecomeOwner(false)
		case vr.speaker != nil:
			vr.speaker.LeaveOwner(false)
		}
	}
}

// waiting names, for each instance with "vrrp hybrid" that has to wait, the member of its
// vrrp_sync_group that would not be master.
func (h *Hybrid) waiting() map[string]string {
	out := make(map[string]string)
	c := h.config()
	for name := range h.routers {
		in := speaking(c, name)
		if in == nil {
			continue
		}
		_, members := syncOf(c, in)
		for _, member := range members {
			if p := h.routers[member]; p != nil && member != name && !h.willing(p) {
				out[name] = member
			}
		}
	}
	return out
}

// willing tells whether an instance would be master if this node owned it.
func (h *Hybrid) willing(p *virtualRouter) bool {
	if p.speaker == nil {
		return false
	}
	st := p.speaker.Status()
	return st.Willing || h.continues(p, st)
}
