package announce

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
)

// An Instance is an instance of the cluster as this node sees it.
type Instance struct {
	Name  string
	Group string // ID of the ownership group
	// Owned reports that this node owns the addresses while the group's lease lasts.
	Owned     bool
	Addresses []Address
}

// An Address is a virtual address of an instance.
type Address struct {
	Prefix netip.Prefix
	// Dev is the interface named in the cluster's state, or "". Link is the interface on this node.
	Dev, Link string
}

// A unit is what one announcer does for one instance.
type unit struct {
	instance, group string
	by              config.Announcer
	owned           bool
	addresses       []message.Address
	beside          []message.Address // as message.Request.Beside
	onFailure       config.OnFailure
	byProvider      bool // all addresses have config.ByProvider
	lags            bool // message.Lags holds for some address
}

// key identifies the instance, group and announcer, regardless of the addresses. It includes the
// group because epochs of different groups cannot be compared.
func (u unit) key() string { return u.instance + "\x00" + u.group + "\x00" + driverKey(u.by, "") }

// driverKey identifies a driver. The driver of a block serves all instances; a command serves one
// instance.
func driverKey(by config.Announcer, instance string) string {
	if by.Driver == nil {
		return string(by.Kind) + " " + by.Name
	}
	return strings.Join(slices.Concat([]string{instance, string(by.Kind), by.Driver.User, by.Driver.Group}, by.Driver.Argv), "\x00")
}

// title is an announcer's display name. It omits a command's arguments, which may hold a password.
func title(by config.Announcer) string {
	if by.Driver != nil {
		return string(by.Kind) + " " + by.Driver.Argv[0]
	}
	return string(by.Kind) + " " + by.Name
}

// unitsOf returns the units that the file assigns to drivers.
func unitsOf(file *config.Config, instances []Instance) (out []unit) {
	if len(instances) == 0 {
		return nil
	}
	index := file.Index()
	for _, in := range instances {
		own := len(out)
		for _, a := range in.Addresses {
			onFailure := config.FailureTransfer
			if f := index.Instance(in.Name, a.Prefix.Addr()); f != nil {
				onFailure = f.OnAnnounceFailure
			}
			for _, by := range index.Announcers(in.Name, a.Prefix.Addr(), a.Dev) {
				if by.Kind == config.AnnounceARP || by.Kind == config.AnnounceNone {
					continue
				}
				u := unit{instance: in.Name, group: in.Group, by: by, owned: in.Owned, onFailure: onFailure, byProvider: true}
				i := slices.IndexFunc(out[own:], func(o unit) bool { return o.key() == u.key() })
				if i < 0 {
					i, out = len(out)-own, append(out, u)
				}
				at := &out[own+i]
				at.lags = at.lags || len(by.Words) > 0 && message.Lags(file.CloudOf(by).Settings.Driver, by.Words[0])
				at.byProvider = at.byProvider && index.Delivery(in.Name, a.Prefix.Addr(), a.Dev) == config.ByProvider
				at.addresses = append(at.addresses, message.Address{Address: a.Prefix.Addr(), Length: a.Prefix.Bits(), Device: a.Link, Words: by.Words})
			}
		}
	}
	setBeside(file, out)
	return out
}

// maxBeside keeps a request within message.MaxLine. No provider allows an interface that many addresses.
const maxBeside = 512

// setBeside tells each cloud unit what the earlier units of its group bring to the same node. A limit
// then refuses only the instances that no longer fit. Other groups may stay on other nodes, so their
// addresses count only once the driver sees them here.
func setBeside(file *config.Config, units []unit) {
	type scope struct{ group, provider string }
	taken := make(map[scope][]message.Address)
	for i, u := range units {
		if u.by.Kind == config.AnnounceCloud {
			at := scope{u.group, file.CloudOf(u.by).Settings.Driver}
			units[i].beside = taken[at][:min(len(taken[at]), maxBeside)]
			taken[at] = append(taken[at], u.addresses...)
		}
	}
}

// sameAddresses reports whether two lists would result in the same request.
func sameAddresses(a, b []message.Address) bool {
	return slices.EqualFunc(a, b, func(a, b message.Address) bool {
		return a.Address == b.Address && a.Length == b.Length && a.Device == b.Device && slices.Equal(a.Words, b.Words)
	})
}
