package vrrp

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/internal/check"
)

// hybridInputs are the inputs of the decision for one hybrid instance.
type hybridInputs struct {
	// own: this node owns the group by Raft, with a valid lease.
	own bool
	// successor: another member is known to lead the group.
	successor bool
	// speaks: the cluster has the instance speak VRRP. Otherwise Raft alone decides.
	speaks bool
	// started: vrrp_startup_delay and vrrp_delay_after_boot are over.
	started bool
	// fault says why the instance's virtual router cannot work here, or "".
	fault string
	// waitsFor is a member of the vrrp_sync_group that would not be master, or "".
	waitsFor string
	// master: this node's virtual router is master. other describes the master that it yields to.
	master bool
	other  string
	// demoted: it has a lowered priority because of a service. staysBackup: that outlasts the failure.
	demoted, staysBackup bool
}

// A hybridDecision is what to do about one hybrid instance.
type hybridDecision struct {
	// entitled: the virtual router may speak. If it may not, handedOver says that another member
	// continues; otherwise the peers are told that the cluster is leaving.
	entitled   bool
	handedOver bool
	// up: the addresses should be served. That needs both Raft and VRRP.
	up  bool
	why string
}

// decideHybrid decides what this node does in one instance. Raft comes first: no VRRP state brings
// an address up without the lease.
func decideHybrid(in hybridInputs) hybridDecision {
	switch {
	case !in.own:
		return hybridDecision{handedOver: in.successor, why: "this node is not the Raft owner"}
	case !in.speaks:
		return hybridDecision{up: true, why: "Raft owner"}
	case in.fault != "":
		return hybridDecision{why: in.fault}
	case !in.started:
		return hybridDecision{why: "waiting for vrrp_startup_delay or vrrp_delay_after_boot"}
	case in.waitsFor != "":
		return hybridDecision{why: fmt.Sprintf("Raft owner, waiting until instance %s of the same vrrp_sync_group can be VRRP master too", in.waitsFor)}
	case in.demoted && in.master:
		return hybridDecision{entitled: true, up: true, why: "Raft owner and VRRP master until a peer preempts, because a service is down or keeps crashing"}
	case in.staysBackup:
		return hybridDecision{entitled: true, why: "Raft owner, not preempting a healthy peer, which may have newer data since a service failed here"}
	case in.demoted:
		return hybridDecision{entitled: true, why: "Raft owner, not preempting a healthy peer while a service is down or has only just started"}
	case !in.master && in.other != "":
		return hybridDecision{entitled: true, why: "Raft owner, ready to take over from VRRP master " + in.other}
	case !in.master:
		return hybridDecision{entitled: true, why: "Raft owner, listening for a VRRP master before taking over"}
	}
	return hybridDecision{entitled: true, up: true, why: "Raft owner and VRRP master"}
}

// plainInputs are the inputs of the decision for an instance with "vrrp only".
type plainInputs struct {
	// started: vrrp_startup_delay and vrrp_delay_after_boot are over.
	started bool
	// claimed describes a conflict with the cluster's instances or addresses, or is "".
	claimed string
	check   check.InstanceReport
	// faults are the faults that do not come from checks.
	faults []string
	// group is what keeps another member of the vrrp_sync_group from taking part, or nil.
	group  *plainDecision
	master bool
}

// A plainDecision is what to do about an instance with "vrrp only".
type plainDecision struct {
	// runs: the virtual router takes part; otherwise it is in Initialize
	// (keepalived's FAULT), and a master that gets there says that it leaves.
	runs bool
	up   bool
	// state is keepalived's word for it.
	state string
	why   string
}

// stateFault is keepalived's word for an instance that cannot take part.
const stateFault = "fault"

// decidePlain decides what to do with a "vrrp only" instance. Promise P1 comes first here too: it
// never takes an address that the cluster manages.
func decidePlain(in plainInputs) plainDecision {
	switch faults := append(in.check.Faults[:len(in.check.Faults):len(in.check.Faults)], in.faults...); {
	case in.claimed != "":
		return plainDecision{state: stateFault, why: in.claimed}
	case len(faults) > 0:
		return plainDecision{state: stateFault, why: strings.Join(faults, "; ")}
	case in.group != nil && in.group.state == stateFault:
		return *in.group
	case !in.started:
		return plainDecision{state: "initialize", why: "waiting for vrrp_startup_delay or vrrp_delay_after_boot"}
	case !in.check.Ready:
		return plainDecision{state: "initialize", why: "waiting for the first result of each check"}
	case in.group != nil:
		return *in.group
	case in.master:
		return plainDecision{runs: true, up: true, state: "master", why: fmt.Sprintf("VRRP master with priority %d", in.check.Effective)}
	}
	return plainDecision{runs: true, state: "backup"}
}
