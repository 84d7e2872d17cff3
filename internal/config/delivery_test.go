package config_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

func TestOnlyTheOperatorWeakensTheGuarantee(t *testing.T) {
	const (
		file = "cloud aws {\n driver aws\n %s\n}\nprobe lb {\n listen 0.0.0.0:61000\n}\nvrrp_script primary {\n script /bin/true\n selects_owner\n}\n" +
			"vrrp_instance WEB {\n interface eth0\n virtual_ipaddress {\n 10.0.0.50\n }\n %s\n}\n"
		written = "announce cloud aws private_ip"
	)
	flag := state.Settings{Cloud: "aws"}
	for _, tt := range []struct {
		settings        state.Settings
		block, instance string
		want            config.Delivery
	}{
		{state.Settings{}, "", "", config.ByARP},
		{state.Settings{}, "", written, config.ByCloud},
		{state.Settings{}, "fencing provider", written, config.ByProvider},
		{state.Settings{}, "fencing provider", written + "\n announce arp", config.ByOther},
		{state.Settings{Require: "http://127.0.0.1/"}, "fencing provider", written, config.ByCloud},
		{state.Settings{Cloud: "openstack allowed_address_pair"}, "", "", config.ByARP},
		{flag, "", "", config.ByProvider},
		{flag, "", written, config.ByCloud},
		{flag, "fencing strict", "", config.ByCloud},
		{flag, "", "track_script {\n primary\n }", config.ByCloud},
		{flag, "", "announce arp", config.ByARP},
		{flag, "", "announce probe lb", config.ByOther},
	} {
		c := load(t, fmt.Sprintf(file, tt.block, tt.instance), config.Options{}).Under(tt.settings)
		if got := c.Index().Delivery("WEB", netip.MustParseAddr("10.0.0.50"), ""); got != tt.want {
			t.Errorf("%+v: delivery %d", tt, got)
		}
		web := []state.Instance{{Name: "WEB", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.50/32")}}}}
		if got := c.UsesARP(web); got != (tt.want == config.ByARP) {
			t.Errorf("%+v: UsesARP() = %v", tt, got)
		}
		if c.UsesARP([]state.Instance{{Name: "WEB"}}) {
			t.Errorf("%+v: UsesARP() = true for an instance without an address", tt)
		}
	}
}
