package health

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/service"
)

// A Knock is what a node has found about a port of another.
type Knock struct {
	Node string `json:"node"` // ID
	// Host is a virtual address, or else the node's own.
	Host    string        `json:"host"`
	Virtual bool          `json:"virtual,omitempty"`
	Port    uint16        `json:"port"`
	State   api.PortState `json:"state"`
	Detail  string        `json:"detail,omitempty"`
	// Unanswered is set for a port that has failed several knocks, and has never answered one. At the node's own
	// address, it is not set if that is known to be intended.
	Unanswered bool `json:"unanswered,omitempty"`
}

// A NamedKnock is a Knock with the name of the node that has reported it.
type NamedKnock struct {
	Knock
	From string
}

// JudgePorts combines the ports that a node reports with the other nodes' knocks on them. Each number appears once.
// untested says why there may be no knock.
func JudgePorts(ports []service.Port, knocks []NamedKnock, untested string) (out []api.Port) {
	for _, p := range ports {
		i := slices.IndexFunc(out, func(o api.Port) bool { return o.Number == p.Number })
		if i < 0 {
			i, out = len(out), append(out, judgePort(p.Number, knocks, untested))
		}
		out[i].Service = cmp.Or(out[i].Service, display.Clean(p.Service))
		if p.Overflows {
			out[i] = api.Port{Number: p.Number, Service: out[i].Service, State: api.PortUnverified, Detail: "its queue of connections is full"}
		}
	}
	return out
}

func judgePort(number uint16, all []NamedKnock, untested string) api.Port {
	// Clients use the virtual addresses, so those count first.
	for _, want := range []Knock{
		{Virtual: true, State: api.PortClosed}, {Virtual: true, State: api.PortOpen},
		{State: api.PortClosed}, {State: api.PortOpen},
		{Virtual: true, State: api.PortUnverified}, {State: api.PortUnverified},
	} {
		i := slices.IndexFunc(all, func(k NamedKnock) bool { return k.Port == number && k.Virtual == want.Virtual && k.State == want.State })
		if i < 0 {
			continue
		}
		k := all[i]
		answers := slices.ContainsFunc(all, func(o NamedKnock) bool { return o.Port == number && o.Host == k.Host && o.State == api.PortOpen })
		unanswered := slices.ContainsFunc(all, func(o NamedKnock) bool { return o.Port == number && !o.Virtual && o.Unanswered })
		return api.Port{
			Number: number, State: k.State, Detail: display.Clean(k.Detail),
			From: k.From, Host: display.Clean(k.Host), Partly: k.State == api.PortClosed && answers,
			Unanswered: k.State == api.PortUnverified && unanswered,
		}
	}
	return api.Port{Number: number, State: api.PortUnverified, Detail: untested}
}

// Answers reports whether a knock on a virtual address shows that the network delivers it.
func Answers(knocks []NamedKnock, ip netip.Addr) bool {
	return slices.ContainsFunc(knocks, func(k NamedKnock) bool { return k.Virtual && k.Host == ip.String() && k.State == api.PortOpen })
}

// Unanswered returns a knock on a virtual address that has never been answered, although the same port answers at
// the owner's own address.
func Unanswered(knocks []NamedKnock, ip netip.Addr) (NamedKnock, bool) {
	for _, k := range knocks {
		answersItself := func(own NamedKnock) bool {
			return !own.Virtual && own.Node == k.Node && own.Port == k.Port && own.From == k.From && own.State == api.PortOpen
		}
		if k.Unanswered && k.Host == ip.String() && slices.ContainsFunc(knocks, answersItself) {
			return k, true
		}
	}
	return NamedKnock{}, false
}
