package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
)

// Rival describes a keepalived whose VRRP part manages one of the addresses, or returns "".
func Rival(running []Process, addresses []netip.Addr) string {
	for _, p := range running {
		if !p.VRRP {
			continue
		}
		c, _ := config.Load(p.File, config.Options{ConfigID: p.ConfigID})
		if c == nil {
			continue // its addresses are unknown
		}
		for _, in := range c.Instances {
			for _, a := range in.Addresses {
				if slices.Contains(addresses, a.Prefix.Addr()) {
					return fmt.Sprintf("%s is running on this machine and manages %s (%s)", cmp.Or(p.Unit, p.Name), a.Prefix.Addr(), p.File)
				}
			}
		}
	}
	return ""
}

// Unbalanced describes the loss if a file has virtual_server blocks and no keepalived runs LVS.
// Otherwise it returns "".
func Unbalanced(running []Process, c *config.Config) string {
	if len(c.VirtualServers) == 0 || slices.ContainsFunc(running, func(p Process) bool { return p.LVS }) {
		return ""
	}
	return fmt.Sprintf("nothing balances or checks the virtual_server at %s: raftvip has no LVS part; run keepalived --check beside it", c.VirtualServers[0])
}
