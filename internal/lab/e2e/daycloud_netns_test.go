package e2e

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// connectToCloud puts a machine behind the day's provider, also before each later boot.
func (d *day) connectToCloud(s *site, m *netlab.Machine) {
	if d.cloud == nil {
		d.cloud = startCloud(s.t, s.lab, CloudOptions{Provider: "aws", VIP: documentedVIP, Delay: cloudDelay, Bits: 24})
	}
	must(s.t, d.cloud.Configure(s.ctx, m.Host))
	if s.manager == byKeepalived {
		get[string](s.t)(m.Host.Exec(s.ctx, "ip", "address", "add", documentedVIP.String(), "dev", "lo"))
	}
}

// inCloud changes a day's recipe for a slow provider. keepalived gets a hook, and the address on both machines.
func (d *day) inCloud(r recipe) recipe {
	r.network = d.connectToCloud
	r.setUp = func(s *site) {
		for _, m := range s.pair {
			must(s.t, d.cloud.Equip(m, binary(s.t)))
			must(s.t, m.WriteFile("/usr/local/bin/take", d.cloud.Hook(m.Host), 0o755))
		}
		d.server.setUp(s)
	}
	r.keepalived = func(s *site, i int) string {
		return strings.TrimSuffix(d.server.keepalived(s, i), "}\n") +
			fmt.Sprintf(" unicast_peer {\n %v\n }\n notify_master /usr/local/bin/take\n}\n", s.pair[1-i].Host.Addr4(netlab.Front))
	}
	return r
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
