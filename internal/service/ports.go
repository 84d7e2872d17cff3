package service

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// queueMemory is how long a queue counts after it was seen. Under load its length changes faster than it is read.
const queueMemory = 3 * time.Second

// A Port is a TCP port on which a node would serve the virtual addresses.
type Port struct {
	Number uint16 `json:"number"`
	// Addr is the address of the socket, which may be a wildcard. It is invalid for a port that the file names,
	// which needs no socket on this machine.
	Addr    netip.Addr `json:"addr,omitzero"`
	Service string     `json:"service,omitempty"`
	// Overflows is set if the queue is full, so that the kernel drops new connections.
	Overflows bool `json:"overflows,omitempty"`
}

// Covers reports whether the port is meant to answer at a virtual address.
func (p Port) Covers(ip netip.Addr) bool { return !p.Addr.IsValid() || p.Listens(ip) }

// Listens reports whether the port has a socket for an address.
func (p Port) Listens(ip netip.Addr) bool {
	return p.Addr == ip || p.Addr.IsUnspecified() && p.Addr.Is4() == ip.Is4()
}

// A portList has the listening sockets of the services, and of the ports that the file names.
type portList struct {
	mu         sync.Mutex
	all        []Port
	overflowed map[uint16]time.Time
}

// of converts the listeners of a service, or of "", and remembers their queues.
func (p *portList) of(service string, listeners []tcpport.Listener) []Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range listeners {
		if l.Queued > 0 && l.Queued >= l.Backlog {
			p.overflowed[l.Addr.Port()] = time.Now()
		}
	}
	return portsOf(service, listeners)
}

func portsOf(service string, listeners []tcpport.Listener) (ports []Port) {
	for _, l := range listeners {
		if l.DualStack {
			ports = append(ports, Port{Number: l.Addr.Port(), Addr: netip.IPv4Unspecified(), Service: service})
		}
		ports = append(ports, Port{Number: l.Addr.Port(), Addr: l.Addr.Addr(), Service: service})
	}
	return ports
}

// set replaces the list, and reports whether it has changed.
func (p *portList) set(ports []Port) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.overflowed, func(_ uint16, at time.Time) bool { return time.Since(at) > queueMemory })
	for i := range ports {
		_, ports[i].Overflows = p.overflowed[ports[i].Number]
	}
	slices.SortFunc(ports, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), a.Addr.Compare(b.Addr), cmp.Compare(a.Service, b.Service))
	})
	before := p.all
	p.all = slices.Compact(ports)
	return !slices.Equal(before, p.all)
}

func (p *portList) get() []Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

// Listening returns the sockets of the tracked services, and of the ports that the file names. The caller must not modify them.
func (t *Tracker) Listening() []Port { return t.ports.get() }

// PortsIn returns the ports of a service among the listeners of its machine.
func (u Unit) PortsIn(listeners []tcpport.Listener, name string) []Port {
	return portsOf(name, u.own(listeners))
}

func (u Unit) own(listeners []tcpport.Listener) []tcpport.Listener {
	return slices.DeleteFunc(slices.Clone(listeners), func(l tcpport.Listener) bool {
		return !slices.ContainsFunc(u.Cgroups, func(c Cgroup) bool { return c.ID == l.Cgroup })
	})
}

// NamesPorts reports whether a file has knock_ports.
func NamesPorts(file *config.Config) bool {
	return slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return len(in.KnockPorts) > 0 })
}

// named keeps the listeners whose ports the file names.
func named(listeners []tcpport.Listener, file *config.Config) []tcpport.Listener {
	return slices.DeleteFunc(listeners, func(l tcpport.Listener) bool {
		return !slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return slices.Contains(in.KnockPorts, l.Addr.Port()) })
	})
}

// namedFor returns the ports that the file names for some instances.
func namedFor(instances []state.Instance, file *config.Config) (numbers []uint16) {
	for _, own := range file.Instances {
		if len(own.KnockPorts) == 0 {
			continue
		}
		inCluster := own.NameIn(instances)
		if slices.ContainsFunc(instances, func(in state.Instance) bool { return in.Name == own.Name || in.Name == inCluster }) {
			numbers = append(numbers, own.KnockPorts...)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// Ports returns the ports on which this node would serve a group: those that the file names, and those of its services.
func (t *Tracker) Ports(group *state.State) (ports []Port) {
	if t == nil {
		return nil
	}
	file, sockets := t.File.Config(), t.ports.get()
	services, numbers := Of(group.Instances, file, t.Cluster.LastKnownState()), namedFor(group.Instances, file)
	for _, number := range numbers {
		ports = append(ports, Port{Number: number})
	}
	for _, p := range sockets {
		counts := slices.Contains(services, p.Service) || slices.Contains(numbers, p.Number)
		// The socket may be on the node's own address, if another with its number is on a virtual one.
		serves := func(o Port) bool { return o.Number == p.Number && listensFor(o, group) }
		if counts && len(ports) < 2*config.MaxKnockPorts && slices.ContainsFunc(sockets, serves) {
			ports = append(ports, p)
		}
	}
	return ports
}

func listensFor(p Port, group *state.State) bool {
	return slices.ContainsFunc(group.Instances, func(in state.Instance) bool {
		return slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return p.Listens(a.Prefix.Addr()) })
	})
}
