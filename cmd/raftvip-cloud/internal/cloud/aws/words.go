package aws

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// wanted holds the parsed announce arguments of the addresses.
type wanted struct {
	private map[string][]netip.Addr // by device
	elastic []elastic
	routes  []routes
}

// An elastic address is to lead to an interface of this machine.
type elastic struct {
	public     netip.Addr
	allocation string
	device     string
	private    netip.Addr // to which it leads; the zero value: the interface's first
}

// routes to a destination are to lead to an interface of this machine.
type routes struct {
	destination netip.Prefix
	device      string
	tables      []string
}

func (p *Provider) parse(all []message.Address) (wanted, error) {
	w := wanted{private: make(map[string][]netip.Addr)}
	for _, a := range all {
		wrong := func(format string, args ...any) error {
			return &message.Error{Class: message.Config, Text: fmt.Sprintf("announce %s %s: ", a.Address, strings.Join(a.Words, " ")) + fmt.Sprintf(format, args...)}
		}
		destination, words, err := a.Destination()
		if err != nil {
			return w, err
		}
		kind, rest := "", []string(nil)
		if len(words) > 0 {
			kind, rest = words[0], words[1:]
		}
		switch {
		case kind == "private_ip" && len(rest) == 0:
			w.private[a.Device] = append(w.private[a.Device], a.Address)
		case kind == "elastic_ip" && (len(rest) == 1 || len(rest) == 3 && rest[1] == "to"):
			e := elastic{public: a.Address, allocation: rest[0], device: a.Device}
			if !strings.HasPrefix(e.allocation, "eipalloc-") {
				return w, wrong("%s is not an allocation ID: must begin with eipalloc-", e.allocation)
			}
			if len(rest) == 3 {
				if e.private, err = netip.ParseAddr(rest[2]); err != nil || !e.private.Is4() {
					return w, wrong("%s: must be a private IPv4 address", rest[2])
				}
			}
			if slices.ContainsFunc(w.elastic, func(o elastic) bool { return o.device == e.device && o.private == e.private }) {
				return w, wrong("another elastic IP leads to the same private address; give each its own with: to PRIVATE")
			}
			w.elastic = append(w.elastic, e)
		case kind == "route" && len(rest) > 0:
			if i := slices.IndexFunc(rest, func(t string) bool { return !strings.HasPrefix(t, "rtb-") }); i >= 0 {
				return w, wrong("%s is not a route table ID: must begin with rtb-", rest[i])
			}
			if p.strict {
				return w, wrong("fencing strict: AWS cannot replace a route conditionally; use a cloud block with fencing fast")
			}
			w.routes = append(w.routes, routes{destination, a.Device, rest})
		default:
			return w, wrong("must be private_ip, elastic_ip ALLOCATION [to PRIVATE] or route TABLE... [destination PREFIX]")
		}
	}
	return w, nil
}
