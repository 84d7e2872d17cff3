package verdict

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// This file tells planned work from a fault. A drain explains what follows when an operator stops a node's services or
// its machine. It does not explain a fault that would outlast the work, such as a full disk or a wrong file.

// whileAtWork are the kinds that work on a machine causes for that machine.
var whileAtWork = []*Kind{serviceDown, serviceFull, portClosed, vrrpFault, startupDelay, voterSilent, memberSilent}

// withoutReserve are the kinds that say that the next failure is an outage.
var withoutReserve = []*Kind{tiebreakUnready, lastMajority, noStandby}

// inMaintenance reports whether a node is drained, and has given up all addresses.
func inMaintenance(n api.Node) bool { return n.Drained && !n.Owner }

// markPlanned marks the problems of drained nodes. The rules mark those that concern the whole cluster.
func markPlanned(j *judge) {
	for i, p := range j.list {
		if slices.Contains(whileAtWork, kinds[p.Code]) && inMaintenance(j.member(p.Node)) {
			j.list[i].Planned = true
		}
	}
}

// onlyDrainedVotersLost reports whether each voter that cannot vote is drained, and has only fallen silent.
func (j *judge) onlyDrainedVotersLost() bool {
	missing := 0
	for _, n := range j.Nodes {
		silent := !n.Alive || slices.Contains(j.Cluster.Silent, n.Name)
		switch {
		case !votes(n):
		case silent && inMaintenance(n):
			missing++
		case silent, n.DiskFault != "":
			return false
		}
	}
	// A silent voter that is not among the nodes is no planned absence.
	return j.Cluster.Reachable == 0 || j.Cluster.Voters-j.Cluster.Reachable <= missing
}

// drainedPeerIsOff reports whether the missing node of a pair is drained and does not run.
func (j *judge) drainedPeerIsOff() bool {
	return j.peerAway() && !j.Tiebreak.Away.Runs && inMaintenance(j.member(j.Tiebreak.Away.Name))
}

// faultsFirst orders problems so that the first line has a fault before planned work, and a risk for clients now before a later one.
func (j *judge) faultsFirst(a, b api.Problem) int {
	rank := func(p api.Problem) int {
		switch {
		case p.Severity == warning:
			return 3
		case p.Planned:
			return 2
		case p.Severity == degraded && j.effectOf(p) == served:
			return 1
		}
		return 0
	}
	return rank(a) - rank(b)
}

// maintenanceIn describes the planned work that explains a degraded status. It returns nil if there is a fault too.
func maintenanceIn(st *api.Status) *api.Maintenance {
	isFault := func(p api.Problem) bool { return p.Severity != warning && !p.Planned }
	if slices.ContainsFunc(st.Problems, isFault) {
		return nil
	}
	noneTolerated := st.Cluster.Tolerates != nil && *st.Cluster.Tolerates == 0
	m := &api.Maintenance{Failover: !noneTolerated && !slices.ContainsFunc(withoutReserve, func(k *Kind) bool { return k.In(st.Problems) })}
	for _, n := range st.Nodes {
		if inMaintenance(n) {
			m.Nodes = append(m.Nodes, api.DrainedNode{Name: n.Name, Since: n.DrainedSince})
		}
	}
	if len(m.Nodes) == 0 {
		return nil
	}
	m.Fix = undrainAdvice(m.Nodes[0].Name)
	return m
}

func undrainAdvice(node string) hint.Hint {
	return hint.Run("when its maintenance is over, run", "raftvip undrain "+node)
}

// undrainToServe is the advice for a drained node that could end an outage.
func undrainToServe(node string) hint.Hint {
	return hint.Run("to let "+node+" serve, run", "raftvip undrain "+node)
}

// UndrainAlone is undrainToServe for a pair that lacks a node. A peer that is only cut off may serve its own side of the LAN.
func UndrainAlone(node string, peer api.AwayPeer) hint.Hint {
	if peer.Stopped {
		return undrainToServe(node)
	}
	return hint.Risk("if "+peer.Name+" is off, run", "raftvip undrain "+node)
}

// describeMaintenance returns the reason of a verdict that planned work explains.
func (j *judge) describeMaintenance(m *api.Maintenance) string {
	var drained []string
	for _, n := range m.Nodes {
		if n.Since.IsZero() {
			drained = append(drained, n.Name+" is drained")
		} else {
			drained = append(drained, n.Name+" has been drained since "+display.UTC(n.Since))
		}
	}
	meanwhile := "no failover is possible meanwhile"
	if m.Failover {
		meanwhile = "a failover is still possible"
	}
	return "maintenance: " + strings.Join(drained, ", and ") + "; " + j.serving() + "; " + meanwhile
}
