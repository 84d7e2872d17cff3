package verdict

import (
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
)

// This file has the rules over the nodes' configuration files.

// lacks reports each node whose file lacks what another node runs for an address.
func lacks(j *judge) {
	for _, m := range j.facts.Members {
		var lack Lack
		var in []string
		for _, g := range j.facts.Groups {
			l := g.Members[m.ID].Lack
			// A rolling removal must be able to finish. But it may be a mistake, so a standby must still be able to serve.
			retired := m.Removal != nil && slices.Contains(m.Removal.Instances, l.Instance)
			harmless := retired && l.OnlyChecks && !g.Members[m.ID].Owning
			if l.Instance != "" && !harmless && !j.facts.State.Drained(m.NodeRecord, g.ID) {
				lack, in = l, append(in, g.Name)
			}
		}
		if len(in) == 0 {
			continue
		}
		p := j.Add(FileLacks, m.Name, "the file of %s lacks %s", m.Name, lack.Text)
		p.Groups = in
		p.Fix = filesForLack(lack, m.Name).Run("adapt the priority, then run on "+m.Name, "raftvip reload")
	}
}

// filesForLack says what to copy. A migrated node reads keepalived's file where it is, and its replacement must do so too.
func filesForLack(lack Lack, node string) hint.Hint {
	switch {
	case lack.MigratedHere:
		return hint.Say("copy %s of %s over keepalived's file on %s, with its scripts", lack.File, lack.Node, node)
	case lack.MigratedThere:
		return hint.Say(`copy %s and the other files that "raftvip token create" lists on %s to the same paths on %s`, lack.File, lack.Node, node)
	}
	return hint.Say("copy %s of %s to /etc/raftvip/raftvip.conf on %s, with its scripts", lack.File, lack.Node, node)
}

// addressesOnlyInFile reports each owner whose file has an address that the cluster lacks. keepalived would serve it.
func addressesOnlyInFile(j *judge) {
	for _, m := range j.facts.Members {
		if m.Owning && len(m.OnlyInFile) > 0 {
			j.Add(onlyInFile, m.Name, "no node serves %s: the file of the owner %s has it, but the cluster does not", display.SomeOf(m.OnlyInFile), m.Name)
		}
	}
}

// pendingRemovals reports each node whose edit waits for another file. The addresses are served meanwhile.
func pendingRemovals(j *judge) {
	for _, m := range j.facts.Members {
		if p := m.Removal; p != nil {
			j.Add(removalPending, m.Name, "a removal on %s waits: %s", m.Name, display.Clean(p.What)).Fix = hint.Plain(display.Clean(p.Fix))
		}
	}
}

// idleMasterHook reports a master hook of the default instance in a cluster without any address. No node is its master then.
func idleMasterHook(j *judge) {
	file := j.facts.File
	for _, in := range file.Instances {
		if in.Attaches() && file.HasMasterHook(in) && len(j.facts.State.VirtualAddresses()) == 0 {
			j.Add(hookNeverRuns, j.Node.Name, "%s: the master hook of vrrp_instance %s never runs, because that instance has no address", in.Pos, in.Name)
		}
	}
}

func oppositePriorities(j *judge) {
	if j.facts.File.Raft.OwnershipPos == (config.Pos{}) { // otherwise the operator chose it
		j.addHere(oppositeOwners, opposedInstances(*j.Status))
	}
}

// opposedInstances warns if the priorities prefer different nodes for different instances, although
// one node owns all instances.
func opposedInstances(st api.Status) string {
	if len(st.Groups) != 1 {
		return ""
	}
	var names []string
	named := make(map[string]bool)
	var wants []config.Preference
	for _, n := range st.Nodes {
		want := config.Preference{Node: n.Name, Priorities: map[string]int{}}
		for _, in := range n.Checks {
			want.Priorities[in.Name] = in.Base
			if !named[in.Name] {
				names, named[in.Name] = append(names, in.Name), true
			}
		}
		if len(n.Checks) > 0 { // else a witness, or not known
			wants = append(wants, want)
		}
	}
	return config.Opposite(wants, names)
}
