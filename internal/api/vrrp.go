package api

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/check"
)

// VirtualRouter is one instance that uses VRRP, as this node sees it.
type VirtualRouter struct {
	Instance string `json:"instance"`
	// Mode is "hybrid" or "only".
	Mode string `json:"mode"`
	VRID int    `json:"virtual_router_id"`
	// State is "master", "backup", "initialize" or "fault". Why gives the reason.
	State string `json:"state"`
	Why   string `json:"why,omitempty"`
	// Up is true if this node should serve the addresses.
	Up bool `json:"up"`
	// Period changes when the instance has lost its addresses. Continuing is set while a new virtual
	// router takes the place of the last. Both are for the hooks.
	Period     uint64 `json:"-"`
	Continuing bool   `json:"-"`
	// Inherited is set while this node continues the mastership of a keepalived on its machine. It is for the history.
	Inherited bool `json:"-"`
	// MasterDown is the longest silence of LastMaster before this node takes over. It is for the history.
	MasterDown time.Duration `json:"-"`
	// Replaced is when this master last heard LastMaster, as boottime.Now, if that was before its takeover. It is for the history.
	Replaced time.Duration `json:"-"`
	// Preempting is set while LastMaster still serves with a lower priority, which a backup does not take for its Master.
	Preempting bool `json:"-"`
	// LastMasterLost is set if this node took over because LastMaster fell silent or resigned.
	LastMasterLost bool `json:"-"`
	// LastMasterBest is the highest priority that LastMaster had in its last period as master.
	LastMasterBest int `json:"-"`
	// Demoted is set while a service of this node lets a healthy peer preempt. StaysBackup is set if
	// that lasts until the daemon restarts.
	Demoted     bool `json:"-"`
	StaysBackup bool `json:"-"`
	// HasMasterHook is set if a takeover runs a hook, which may start the services.
	HasMasterHook bool `json:"-"`
	// Deaf is set while a hybrid instance cannot receive advertisements, so Master says nothing.
	Deaf bool `json:"-"`
	// Losses counts how often the instance stopped being master on this node. Claims counts how
	// often it heard another master of lower priority while it was master.
	Losses uint64 `json:"losses"`
	Claims uint64 `json:"claims"`
	// Entitled is true if this node may send advertisements. In a hybrid cluster only the Raft
	// owner may.
	Entitled  bool       `json:"entitled"`
	Priority  int        `json:"priority"`
	Version   int        `json:"version"`
	AdvertInt float64    `json:"advert_int_seconds"`
	Interface string     `json:"interface"`
	VMAC      string     `json:"vmac,omitempty"`
	Source    netip.Addr `json:"source,omitzero"`
	// Destinations holds the multicast group or the unicast peers.
	Destinations []netip.Addr `json:"destinations,omitempty"`
	// Master is the VRRP master, if that is another router.
	Master *VRRPMaster `json:"master,omitempty"`
	// LastMaster is the last master that a hybrid instance has heard, if that is a router outside the cluster.
	LastMaster *VRRPMaster `json:"last_master,omitempty"`
	// Sent and NotSent count advertisements, once for each destination.
	Sent    uint64 `json:"sent"`
	NotSent uint64 `json:"not_sent"`
	// Received counts all packets for this virtual router. Dropped counts the ignored ones, by
	// reason.
	Received uint64            `json:"received"`
	Dropped  map[string]uint64 `json:"dropped,omitempty"`
	// Problems lists mismatches in the advertisements of other routers, newest first.
	Problems []VRRPProblem `json:"problems,omitempty"`
	// Guarantee says whether at most one node can serve the addresses at a time.
	Guarantee string `json:"guarantee"`
	// Check shows how the priority is calculated.
	Check *check.InstanceReport `json:"check,omitempty"`
	// Addresses is set for an instance with "vrrp only". The addresses of other instances are
	// listed with their group.
	Addresses []Address `json:"addresses,omitempty"`
}

// VRRPMaster is another router that is master of a virtual router.
type VRRPMaster struct {
	Address netip.Addr `json:"address"`
	// Node is its name if it is a member of this cluster.
	Node      string  `json:"node,omitempty"`
	Priority  int     `json:"priority"`
	AdvertInt float64 `json:"advert_int_seconds"`
}

// VRRPProblem is one mismatch in the advertisements of another router.
type VRRPProblem struct {
	// Reason is a stable word, such as "version", "auth_data", "interval",
	// "address_list", "vrid_collision" or "duplicate_speaker".
	Reason string     `json:"reason"`
	From   netip.Addr `json:"from"`
	// Node is the sender's name if it is a member of this cluster.
	Node string `json:"node,omitempty"`
	// Text describes the mismatch.
	Text  string `json:"text"`
	Count uint64 `json:"count"`
	// Age is the time since it was last seen.
	Age float64 `json:"age_seconds"`
	// Dropped is true if this node ignored the packets.
	Dropped bool `json:"dropped"`
}
