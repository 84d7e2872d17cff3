package config

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// An Outline is what keepalived would manage with a file. keepalived accepts many files that Load refuses.
type Outline struct {
	// Addresses are the virtual addresses of its VRRP instances.
	Addresses []netip.Addr
	// Balances is set if it has a virtual_server block.
	Balances bool
	// Partial is set if some file could not be read or parsed.
	Partial bool
}

// LoadOutline reads the Outline of a file and its includes.
func LoadOutline(path string, opt Options) Outline {
	tree, problems := syntax.Parse(path, newLoader(opt).parserOptions())
	o := Outline{Partial: slices.ContainsFunc(problems, func(p syntax.Problem) bool { return !p.Warning })}
	o.add(tree.Nodes)
	return o
}

// add looks at every depth, because a misplaced brace moves a block.
func (o *Outline) add(nodes []*syntax.Node) {
	for _, n := range nodes {
		switch n.Keyword() {
		case "virtual_server":
			o.Balances = true
		case "virtual_ipaddress", "virtual_ipaddress_excluded":
			for _, line := range n.Block {
				if addr, found := firstAddress(line.Words); found {
					o.Addresses = append(o.Addresses, addr)
				}
			}
		}
		o.add(n.Block)
	}
}

// firstAddress skips other words, because keepalived accepts options before the address.
func firstAddress(words []syntax.Word) (netip.Addr, bool) {
	for _, w := range words {
		text, _, _ := strings.Cut(w.Text, "/")
		if addr, err := netip.ParseAddr(text); err == nil {
			return addr, true
		}
	}
	return netip.Addr{}, false
}
