package message

import (
	"cmp"
	"net/netip"
	"time"
)

// Settings is an announcer's configuration. Only the field for its driver is set. Settings hold no
// secrets: drivers read those from the named files.
type Settings struct {
	BGP   *BGP   `json:"bgp,omitempty"`
	Cloud *Cloud `json:"cloud,omitempty"`
}

// BGP is a "bgp NAME" block.
type BGP struct {
	Name    string `json:"name"`
	LocalAS uint32 `json:"local_as"`
	// RouterID is the BGP identifier (RFC 4271 4.2); the zero value: an IPv4 address of the
	// node.
	RouterID netip.Addr `json:"router_id,omitzero"`
	// HoldTime is that of RFC 4271 4.2: 3 s to 65535 s. Default 9 s.
	HoldTime time.Duration `json:"hold_time"`
	// PreferEpoch is the attribute that makes routers prefer a newer owner. Default PreferMED.
	PreferEpoch Preference `json:"prefer_epoch"`
	// Linger is how long an address stays announced after this node gives it up, so that the
	// successor's route arrives first. 0 to 60 s. Default 1 s.
	Linger time.Duration `json:"linger"`
	// Communities are those of RFC 1997, as "65000:1", and large ones (RFC 8092), as
	// "65000:1:2".
	Communities []string   `json:"communities,omitempty"`
	Neighbors   []Neighbor `json:"neighbors"`
}

// A Preference is an attribute that carries the epoch.
type Preference string

// Preferences.
const (
	PreferMED       Preference = "med"        // MULTI_EXIT_DISC: the newer the owner, the lower
	PreferLocalPref Preference = "local_pref" // LOCAL_PREF, with iBGP: the newer, the higher
	PreferNone      Preference = "none"
)

// A Neighbor is a router that addresses are announced to.
type Neighbor struct {
	// Address has a zone if it is link-local. It is unset for an unnumbered neighbor, which is the
	// router at the other end of Interface.
	Address   netip.Addr `json:"address"`
	Interface string     `json:"interface,omitempty"`
	Port      uint16     `json:"port"` // default 179
	RemoteAS  uint32     `json:"remote_as"`
	// Source is this node's address in the session. If it is unset, the routing table decides.
	Source netip.Addr `json:"source,omitzero"`
	// PasswordFile has the password of the TCP MD5 signature (RFC 2385) in its first line.
	PasswordFile string `json:"password_file,omitempty"`
	// Multihop is the TTL of packets to a router that is not directly connected, 2 to 255. It is 0
	// for a directly connected router.
	Multihop uint8 `json:"multihop,omitempty"`
	// TTLSecurity is the maximum number of hops to the router (RFC 5082), 1 to 254. 0 turns the
	// check off.
	TTLSecurity uint8 `json:"ttl_security,omitempty"`
	BFD         *BFD  `json:"bfd,omitempty"`
}

// Name returns the words after "neighbor" in the configuration.
func (n Neighbor) Name() string {
	if n.Interface != "" {
		return "interface " + n.Interface
	}
	return n.Address.String()
}

// Link returns the interface of an unnumbered or link-local neighbor, or "".
func (n Neighbor) Link() string { return cmp.Or(n.Interface, n.Address.Zone()) }

// BFD configures failure detection for a session (RFC 5880 and 5881).
type BFD struct {
	Interval   time.Duration `json:"interval"`   // 10 ms to 10 s; default 300 ms
	Multiplier uint8         `json:"multiplier"` // 1 to 255; default 3
}

// Cloud is a "cloud NAME" block.
type Cloud struct {
	Name   string `json:"name"`
	Driver string `json:"driver"` // aws, azure, digitalocean, gcp, hetzner, hetzner_robot, oci, openstack
	// Region is the provider's region, or "" for the node's own.
	Region string `json:"region,omitempty"`
	// Project is a project or subscription that is not the node's own, or "".
	Project string `json:"project,omitempty"`
	// Credentials is a file that only root can change, or "" to use the machine's role.
	Credentials string `json:"credentials,omitempty"`
	// Profile selects a section of that file, or is "" for the default.
	Profile string `json:"profile,omitempty"`
	// Endpoint and Metadata are the URLs of the provider's API and metadata service, or "" for the
	// defaults.
	Endpoint string `json:"endpoint,omitempty"`
	Metadata string `json:"metadata,omitempty"`
	// MaxMoves limits how often per hour the driver takes an instance's addresses back. Takeovers are free.
	// Default 20.
	MaxMoves int `json:"max_moves"`
	// Strict takes an address only from the holder that was observed (compare and swap). That costs
	// one more call if the provider has no conditional request.
	Strict bool `json:"strict,omitempty"`
}
