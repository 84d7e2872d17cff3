package vip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// Errors of a Host, to be tested with errors.Is.
var (
	// ErrExists means that the address is already on the link.
	ErrExists = errors.New("address exists")
	// ErrGone means that the address or its link does not exist.
	ErrGone = errors.New("address or link does not exist")
)

// A Host is the part of the kernel that this package changes and watches. OpenHost returns the real
// one, and viptest.Host is a fake.
type Host interface {
	// Links returns all links with their addresses.
	Links() ([]Link, error)
	// Change applies the changes in order, in as few kernel requests as possible. A failed change
	// does not stop the others. It returns nil if all succeeded, and otherwise one error per
	// change, nil for each success.
	Change(changes []Change) []error
	// SetUp sets a link up or down. It returns ErrGone if the link does not exist.
	SetUp(link int, up bool) error
	// Watch calls sink, one call at a time, with a Snapshot and then with every change. After lost
	// events it sends another Snapshot. It returns nil when ctx ends, or an error if it can no
	// longer see changes.
	Watch(ctx context.Context, sink func(Event)) error
	// Marks reports whether the kernel stores KernelAddress.Protocol. If not, the Host reports it
	// only for addresses that this process added, and a Journal informs the next process.
	Marks() bool
}

// A Change is one operation on an address of a link.
type Change struct {
	Kind    ChangeKind
	Link    int
	Address KernelAddress
}

// ChangeKind says what a Change does.
type ChangeKind int

// The kinds of changes. The zero value is invalid.
const (
	_ ChangeKind = iota
	// AddAddress adds an address to the link. It fails with ErrExists if the link has the same
	// address and prefix length, and with ErrGone if the link does not exist.
	AddAddress
	// RefreshAddress renews the lifetime and the protocol mark of an address. It adds the address
	// if it is missing.
	RefreshAddress
	// DeleteAddress removes exactly this address, and keeps secondary addresses that the kernel
	// would remove with it. It fails with ErrGone if the address or its link does not exist.
	DeleteAddress
)

// errorOf returns the error of the i-th of several changes.
func errorOf(errs []error, i int) error {
	if errs == nil {
		return nil
	}
	return errs[i]
}

// A Link is a network interface as last seen.
type Link struct {
	Index int
	Name  string
	// MAC is empty for a link without Ethernet addresses.
	MAC net.HardwareAddr
	// Up is the administrative state (IFF_UP). Running means up and with a carrier.
	Up      bool
	Running bool
	// NoARP is true where neighbours are not resolved (loopback, dummy, tun).
	NoARP bool
	// Port is true for a port of a bridge, bond or team. Traffic for this node passes the master.
	Port bool
	// Forwards6 is true if the link forwards IPv6, which makes the node a router. Neighbours remove
	// a default router whose advertisement lacks the router flag (RFC 4861 7.2.5).
	Forwards6 bool
	// NoIPv6 is true if the link accepts no IPv6 addresses, because IPv6 is disabled on it or its
	// MTU is too small.
	NoIPv6 bool
	// Addresses lists all addresses of the link, whoever added them. It is empty in Event.Link.
	Addresses []KernelAddress
}

// announceable reports whether announcements make sense on the link.
func (l Link) announceable() bool { return len(l.MAC) == 6 && !l.NoARP }

// A KernelAddress is an address as it is, or should be, configured on a link.
type KernelAddress struct {
	// Prefix is the local address with the length of its subnet.
	Prefix netip.Prefix
	// Subnet is the network that the address puts on the link: Prefix masked, or the peer's subnet
	// on a point-to-point link. A Change ignores it.
	Subnet netip.Prefix
	// Peer is the other end of a point-to-point link, or invalid.
	Peer netip.Addr
	// Protocol marks which software added the address (see AddrProtocol); 0 means unmarked.
	Protocol uint8
	// Lifetime is the time after which the kernel removes the address, in whole
	// seconds; 0 is never. Links leaves it 0.
	Lifetime time.Duration
	// NoPrefixRoute and NoDAD are the kernel flags of those names. Deprecated sets a preferred
	// lifetime of 0. Home and ManageTemporary are the flags home and mngtmpaddr of ip-address(8).
	// Links leaves all of these false.
	NoPrefixRoute   bool
	NoDAD           bool
	Deprecated      bool
	Home            bool
	ManageTemporary bool
	// Tentative means that duplicate address detection has not finished, or has failed (DADFailed).
	// The kernel does not answer for such an address. A Change ignores both fields.
	Tentative bool
	DADFailed bool
	// Broadcast, Scope and Label are IPv4 only; zero values mean none, global, none.
	// Links sets only Scope.
	Broadcast netip.Addr
	Scope     uint8
	Label     string
}

// subnet computes the value of Subnet.
func (a KernelAddress) subnet() netip.Prefix {
	return netip.PrefixFrom(a.farEnd(), a.Prefix.Bits()).Masked()
}

// farEnd returns the address that determines the subnet: the peer's, if there is one.
func (a KernelAddress) farEnd() netip.Addr {
	if a.Peer.IsValid() {
		return a.Peer
	}
	return a.Prefix.Addr()
}

// An Event is a change of the kernel's links and addresses.
type Event struct {
	Kind EventKind
	// Links is the whole state, for Snapshot.
	Links []Link
	// Link has the new state of a link for LinkChanged. For the other kinds only Index
	// is set, and Forwards6 for ForwardingChanged.
	Link Link
	// Address is the address added or removed; only Prefix, Subnet, Peer, Protocol and the
	// state of duplicate address detection are set.
	Address KernelAddress
}

// EventKind says what an Event is about.
type EventKind int

// The kinds of events. The zero value is invalid.
const (
	_ EventKind = iota
	Snapshot
	LinkChanged
	LinkRemoved
	ForwardingChanged
	AddressAdded
	AddressRemoved
)
