package route

import (
	"errors"
	"net/netip"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/vip"
)

// Protocol marks raftvip's routes and rules (RTA_PROTOCOL, FRA_PROTOCOL), as vip.AddrProtocol marks
// its virtual addresses. StaticProtocol marks static addresses, which count as the machine's own.
// The values must never change, because state left by older versions carries them.
const (
	Protocol       = vip.AddrProtocol
	StaticProtocol = vip.AddrProtocol + 1
)

// An Item is one object in the kernel. Exactly one of Address, Route, Rule and Refused is set. In a
// Problem, the zero Item stands for all items.
type Item struct {
	Address *vip.Address // a static address
	Route   *iproute.Route
	Rule    *iproute.Rule
	// Refused is an address with no_accept: its packets are forwarded, but this node neither
	// accepts nor sends any. The address need not be configured.
	Refused netip.Addr
	// Owner is the instance that the item belongs to, or "" for the node itself.
	Owner string
	// Transient means that Bequeath removes the item.
	Transient bool
	// Barred, if not nil, is the reason why the item must not be installed.
	Barred error
}

// String returns the kind of the item, followed by the item as written in a configuration file.
func (i Item) String() string {
	switch {
	case i.Address != nil:
		return "address " + i.Address.String()
	case i.Route != nil:
		return "route " + i.Route.Text
	case i.Rule != nil:
		return "rule " + i.Rule.Text
	case i.Refused.IsValid():
		return "no_accept " + i.Refused.String()
	}
	return "all routes and rules"
}

// once reports whether the item is not restored after it is removed by other software or expires.
func (i Item) once() bool {
	return i.Route != nil && (i.Route.NoTrack || i.Route.Expires > 0) || i.Rule != nil && i.Rule.NoTrack
}

// Errors of a Kernel, to be tested with errors.Is.
var (
	// ErrExists means that the item already exists, whoever added it.
	ErrExists = errors.New("exists")
	// ErrGone means that the item or its interface does not exist.
	ErrGone = errors.New("does not exist")
)

// A Kernel adds and removes items. Open returns the real one.
type Kernel interface {
	// Missing returns the items that may be absent. It must be polled, because the kernel sends no
	// event when it removes IPv4 routes along with an address or a link.
	Missing([]Item) ([]Item, error)
	// Add adds an item. It returns ErrExists if the item, or a conflicting one, already exists.
	Add(Item) error
	// Remove removes an item that Add added. It returns ErrGone if the item does not exist.
	Remove(Item) error
}

// inTheWay reports whether ErrExists may refer to an object of other software. Otherwise the mark
// distinguishes our routes and rules, so foreign ones are never removed as ours.
func (i Item) inTheWay() bool {
	return i.Address != nil || i.Route != nil && i.Route.Order == iproute.Add
}
