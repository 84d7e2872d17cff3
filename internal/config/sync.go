package config

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// maxGroups bounds the ownership groups of "ownership separate", beside the default one:
// each is a Raft group of its own (state.MaxGroups).
const maxGroups = 64

// defaultGroup is the group that there always is (state.DefaultGroup).
const defaultGroup = "default"

// OwnershipGroup returns the name of the instance's group under "ownership separate": its sync
// group, or else its own name.
func (in *Instance) OwnershipGroup() string { return cmp.Or(in.SyncGroup, in.Name) }

// Shared reports whether the cluster manages the instance. An instance with "vrrp only" is a plain
// VRRP router, local to each node.
func (in *Instance) Shared() bool { return in.VRRP == nil || in.VRRP.Mode != VRRPOnly }

// SharesName finds a sync group with the same name as an instance that is in no sync group. The two
// would share an ownership group, although the file does not ask for that.
func (c *Config) SharesName(in *Instance) (member *Instance, shares bool) {
	if in.SyncGroup != "" || !in.Shared() {
		return nil, false
	}
	i := slices.IndexFunc(c.Instances, func(other *Instance) bool { return other.SyncGroup == in.Name && other.Shared() })
	if i < 0 {
		return nil, false
	}
	return c.Instances[i], true
}

// A syncGroup is a vrrp_sync_group block until all instances are read.
type syncGroup struct {
	Pos     Pos
	Name    string
	words   []syntax.Word // of group
	members []*Instance
	hooks   Hooks
	// tracked is what counts for each member. With ownWeights keepalived lets the weights of
	// what a member itself tracks count, too.
	tracked    trackLines
	ownWeights bool
}

func (l *loader) vrrpSyncGroup(n *syntax.Node) {
	name, ok := l.name(n)
	if !ok {
		return
	}
	if i := slices.IndexFunc(l.syncGroups, func(g *syncGroup) bool { return g.Name == name }); i >= 0 {
		l.errorf(n.Pos, "vrrp_sync_group %s: defined before, at %s; names must be unique", shorten(name), l.syncGroups[i].Pos)
		return
	}
	g := &syncGroup{Pos: n.Pos, Name: name, tracked: trackLines{}}
	l.syncGroups = append(l.syncGroups, g)
	l.block = "vrrp_sync_group " + name
	l.startHooks(g.Pos, &g.hooks)
	l.statements(ctxSync, n.Block, g.keywords())
}

func (c *Config) shownSyncGroup(g *SyncGroup) (string, keywords) {
	block := syncGroup{hooks: g.Hooks, ownWeights: c.isWritten("vrrp_sync_group "+g.Name, "sync_group_tracking_weight")}
	for _, name := range g.Members {
		block.words = append(block.words, syntax.Word{Text: name})
	}
	return g.Name, block.keywords()
}

func (g *syncGroup) keywords() keywords {
	return slices.Concat(keywords{
		{name: "group", block: true, read: g.readMembers, text: func() string { return inBraces(texts(g.words)) }},
		bareFlag("sync_group_tracking_weight", &g.ownWeights),
	}, g.tracked.keywords(new(Instance)), g.hooks.keywords(false)) // the members show what the group tracks
}

func (g *syncGroup) readMembers(l *loader, n *syntax.Node) {
	l.noMore(n, 0)
	for _, line := range n.Block {
		if line.HasBlock {
			l.errorf(line.Pos, "group: no block in braces is allowed here; write names of instances")
			continue
		}
		g.words = append(g.words, line.Words...)
	}
}

// joinSyncGroups puts the instances into their groups. It ignores invalid members, as keepalived
// does.
func (l *loader) joinSyncGroups() {
	for _, g := range l.syncGroups {
		for _, w := range g.words {
			in := l.instance(w.Text)
			switch {
			case in == nil:
				l.warnf(w.Pos, "vrrp_sync_group %s: there is no vrrp_instance %s; it is ignored, as in keepalived%s", shorten(g.Name), shorten(w.Text), l.nearestInstance(w.Text))
			case slices.Contains(g.members, in):
				l.warnf(w.Pos, "vrrp_sync_group %s: %s is in it already; the second is ignored", shorten(g.Name), shorten(w.Text))
			case in.SyncGroup != "":
				l.warnf(w.Pos, "vrrp_sync_group %s: %s is in vrrp_sync_group %s already and stays there, as in keepalived; an instance can be in only one group", shorten(g.Name), shorten(w.Text), shorten(in.SyncGroup))
			default:
				in.SyncGroup = g.Name
				g.members = append(g.members, in)
			}
		}
	}
}

// trackForGroup gives an instance the trackers of its sync group.
func (l *loader) trackForGroup(in *instanceBlock) {
	i := slices.IndexFunc(l.syncGroups, func(g *syncGroup) bool { return slices.Contains(g.members, in.Instance) })
	if i < 0 {
		return
	}
	g := l.syncGroups[i]
	for _, block := range trackBlocks {
		shared := g.tracked[block]
		lines := slices.DeleteFunc(in.tracked[block], func(own trackLine) bool {
			first := findLine(shared, own.Name)
			if first != nil {
				l.warnf(own.Pos, "%s: vrrp_sync_group %s tracks %s for all its instances, at %s; this line is ignored, as in keepalived", block, shorten(g.Name), shorten(own.Name), first.Pos)
			}
			return first != nil
		})
		for _, line := range shared {
			if block != trackInterface || line.Name != in.Interface { // that is tracked already
				lines = append(lines, line)
			}
		}
		in.tracked[block] = lines
	}
}

// warnOwnWeights warns about weights that count here but that keepalived would drop.
func (l *loader) warnOwnWeights(g *syncGroup) {
	if g.ownWeights {
		return
	}
	for _, in := range g.members {
		for _, own := range []struct {
			block trackBlock
			refs  []TrackRef
		}{{trackScript, in.TrackScripts}, {trackFile, in.TrackFiles}, {trackInterface, in.TrackInterfaces}} {
			for _, ref := range own.refs {
				if ref.Weight != 0 && findLine(g.tracked[own.block], ref.Name) == nil {
					l.warnf(ref.Pos, "%s %s: its weight %d counts, as with sync_group_tracking_weight in vrrp_sync_group %s; without that keepalived drops the weight or the whole check",
						own.block, shorten(ref.Name), ref.Weight, shorten(g.Name))
				}
			}
		}
	}
}

// resolveSyncGroups keeps the groups that have instances, and warns about ineffective groups.
func (l *loader) resolveSyncGroups() {
	for _, g := range l.syncGroups {
		members := g.members
		l.warnOwnWeights(g)
		if len(members) > 0 {
			l.cfg.SyncGroups = append(l.cfg.SyncGroups, &SyncGroup{Pos: g.Pos, Name: g.Name, Members: allNames(members), Hooks: g.hooks})
		}
		switch len(members) {
		case 0:
			l.warnf(g.Pos, "vrrp_sync_group %s: no instance in it; it is ignored, as in keepalived", shorten(g.Name))
		case 1:
			l.warnf(g.Pos, "vrrp_sync_group %s: only one instance in it, %s; nothing moves with it", shorten(g.Name), shorten(members[0].Name))
		default:
			l.warnVRRPMembers(g, members)
		}
	}
}

// warnVRRPMembers warns about a group whose instances have different VRRP modes, because they do
// not move together.
func (l *loader) warnVRRPMembers(g *syncGroup, members []*Instance) {
	first := modeOf(members[0])
	i := slices.IndexFunc(members, func(in *Instance) bool { return modeOf(in) != first })
	if i < 0 {
		return
	}
	l.warnf(g.Pos, "vrrp_sync_group %s: %s has vrrp %s and %s vrrp %s, so that VRRP moves one without the other; write the same into all its instances",
		shorten(g.Name), shorten(members[0].Name), first, shorten(members[i].Name), modeOf(members[i]))
}

func allNames(instances []*Instance) (names []string) {
	for _, in := range instances {
		names = append(names, in.Name)
	}
	return names
}

func (l *loader) instance(name string) *Instance {
	for _, in := range l.cfg.Instances {
		if in.Name == name {
			return in
		}
	}
	return nil
}

func (l *loader) nearestInstance(name string) string {
	if best := nearest(name, allNames(l.cfg.Instances)); best != "" {
		return "; did you mean " + shorten(best) + "?"
	}
	return ""
}

// checkOwnership validates the groups that "ownership separate" creates, and warns if a file seems
// to need that setting but lacks it.
func (l *loader) checkOwnership() {
	r := l.cfg.Raft
	switch {
	case r.Ownership == Separate:
		l.checkGroups(r.OwnershipPos)
	case r.OwnershipPos == (Pos{}) && !HasErrors(l.diags):
		l.warnApart()
	}
}

func (l *loader) checkGroups(at Pos) {
	groups := map[string]bool{}
	for _, in := range l.cfg.Instances {
		if in.Shared() && in.OwnershipGroup() != defaultGroup {
			groups[in.OwnershipGroup()] = true
		}
		if _, ok := l.cfg.SharesName(in); !ok {
			continue
		}
		i := slices.IndexFunc(l.syncGroups, func(g *syncGroup) bool { return g.Name == in.Name })
		l.errorf(l.syncGroups[i].Pos, "vrrp_sync_group %s: vrrp_instance %s at %s is not in it, and with ownership separate that instance's own group has this name; rename the sync group",
			shorten(in.Name), shorten(in.Name), in.Pos)
	}
	if n := len(groups); n > maxGroups {
		l.errorf(at, "ownership separate: %d groups, and each is a separate Raft group; must be at most %d, combine instances with vrrp_sync_group", n, maxGroups)
	}
}
