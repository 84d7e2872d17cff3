package e2e

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// connectToCloud puts a machine behind the day's provider, also before each later boot.
func (d *day) connectToCloud(s *site, m *netlab.Machine) {
	if d.cloud == nil {
		d.cloud = startCloud(s.t, s.lab, CloudOptions{Provider: "aws", VIP: documentedVIP, Delay: cloudDelay, Bits: 24})
		s.hasProvider = true
	}
	must(s.t, d.cloud.Configure(s.ctx, m.Host))
	if s.manager == byKeepalived {
		get[string](s.t)(m.Host.Exec(s.ctx, "ip", "address", "replace", documentedVIP.String(), "dev", "lo"))
	}
}

// inCloud changes a day's recipe for a slow provider. keepalived gets a hook, and the address on both machines.
func (d *day) inCloud(r recipe) recipe {
	r.network = d.connectToCloud
	r.setUp = func(s *site) {
		for _, m := range s.pair {
			d.equipForCloud(m)
		}
		d.server.setUp(s)
	}
	r.keepalived = func(s *site, i int) string {
		return strings.TrimSuffix(d.server.keepalived(s, i), "}\n") + keepalivedInCloud(s, i, netlab.Front) + "}\n"
	}
	return r
}

// equipForCloud installs raftvip's driver and keepalived's hook.
func (d *day) equipForCloud(m *netlab.Machine) {
	must(d.t, d.cloud.Equip(m, binary(d.t)))
	must(d.t, m.WriteFile("/usr/local/bin/take", d.cloud.Hook(m.Host), 0o755))
}

// keepalivedInCloud returns the further lines of a machine's instance.
func keepalivedInCloud(s *site, machine int, on netlab.Network) string {
	return fmt.Sprintf(" unicast_peer {\n %v\n }\n notify_master /usr/local/bin/take\n", s.pair[1-machine].Host.Addr4(on))
}

// destinations says where the client's packets go, on a LAN or in a cloud.
func (d *day) destinations() destinations {
	if d.cloud == nil {
		return d.inNeighbourCache
	}
	return func() map[netip.Addr]*netlab.Host {
		return map[netip.Addr]*netlab.Host{documentedVIP: d.cloud.Holder()}
	}
}

// holder returns the machine to which the provider delivers, once no move is under way.
func (d *day) holder() (holder *netlab.Machine) {
	d.eventually("the provider to finish", func() error {
		for _, holder = range d.pair {
			if holder.Host == d.cloud.Holder() && holder.Host.Name() == d.cloud.Fake.Holders()[documentedVIP.String()] {
				return nil
			}
		}
		return fmt.Errorf("it still delivers to %v", d.cloud.Holder())
	})
	return holder
}
