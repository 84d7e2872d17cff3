package placement

import (
	"slices"

	"github.com/raftvip/raftvip/vip"
)

// MaxMACs limits the hardware addresses that a node reports.
const MaxMACs = 16

// macsOf returns this node's hardware addresses: first those of interfaces with cluster addresses,
// then those of interfaces with any address that other machines could use.
func macsOf(on []string, links []vip.Link) []string {
	var macs []string
	for _, virtual := range []bool{true, false} {
		for _, l := range links {
			if len(l.MAC) != 6 || len(macs) >= MaxMACs {
				continue
			}
			own := slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return !a.Prefix.Addr().IsLinkLocalUnicast() })
			if slices.Contains(on, l.Name) == virtual && (virtual || own) {
				macs = addNew(macs, l.MAC.String())
			}
		}
	}
	return macs
}

// clientMACsOf returns the hardware addresses of the client-side interfaces, on which virtual
// addresses belong.
func clientMACsOf(on []string, links []vip.Link) (macs []string) {
	for _, l := range links {
		if slices.Contains(on, l.Name) && len(l.MAC) == 6 && len(macs) < MaxMACs {
			macs = addNew(macs, l.MAC.String())
		}
	}
	return macs
}
