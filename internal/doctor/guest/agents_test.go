package guest

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftvip/raftvip/internal/machine"
)

func TestGuestAgentsAreFoundByTheirFiles(t *testing.T) {
	type file struct{ name, text string }
	for _, tt := range []struct {
		agent             string
		cloud             machine.Platform
		enables, disables file
	}{
		{"amazon-ec2-net-utils", machine.AWS, file{"run/systemd/network/70-eth0.network.d/eni.conf", ""}, file{"etc/systemd/network/70-eth0.network.d/ec2net_alias.conf", ""}},
		{"cloud-init", machine.Azure, file{"etc/cloud/cloud.cfg", "# apply_network_config_for_secondary_ips: false"},
			file{"etc/cloud/cloud.cfg.d/99-raftvip.cfg", "datasource: {Azure: {apply_network_config_for_secondary_ips: False}}"}},
		{"cloud-init", machine.AWS, file{"etc/cloud/cloud.cfg", ""}, file{"etc/cloud/cloud.cfg.d/99-raftvip.cfg", "datasource: {Ec2: {apply_full_imds_network_config: false}}"}},
		{"ocid", machine.OracleCloud, file{"etc/systemd/system/multi-user.target.wants/ocid.service", ""},
			file{"etc/oci-utils.conf.d/99-raftvip.conf", "[vnic]\n; enabled = true\nenabled = false\n[iscsi]\nenabled = true\n"}},
		{"Google's guest agent", machine.GoogleCloud, file{"usr/bin/google_guest_agent", ""}, file{"etc/default/instance_configs.cfg", "[NetworkInterfaces]\nip_forwarding = false\n"}},
		{"nm-cloud-setup", machine.AWS, file{"etc/systemd/system/timers.target.wants/nm-cloud-setup.timer", ""}, file{}},
		{"cloud-netconfig", machine.Azure, file{"etc/sysconfig/network/ifcfg-eth0", "CLOUD_NETCONFIG_MANAGE='yes'"}, file{"etc/sysconfig/network/ifcfg-eth0", "CLOUD_NETCONFIG_MANAGE=no"}},
		{"cloud-netconfig", machine.AWS, file{"usr/etc/default/cloud-netconfig", `CLOUD_NETCONFIG_MANAGE="yes"`}, file{"etc/default/cloud-netconfig", "CLOUD_NETCONFIG_MANAGE=no"}},
	} {
		root := fstest.MapFS{tt.enables.name: {Data: []byte(tt.enables.text)}, "sys/class/net/eth0/mtu": {}, "sys/class/net/lo/mtu": {}}
		if got := Agents(root, tt.cloud, "eth0"); len(got) != 1 || got[0].Name != tt.agent || !strings.Contains(got[0].Stop, tt.disables.name) {
			t.Errorf("%s: got %q", tt.agent, got)
		}
		// An address on lo is assigned to one of the real interfaces.
		if got := Agents(root, tt.cloud, "lo"); !slices.Equal(got, Agents(root, tt.cloud, "eth0")) {
			t.Errorf("%s, on lo: got %q", tt.agent, got)
		}
		if tt.disables.name == "" {
			clear(root)
		} else {
			root[tt.disables.name] = &fstest.MapFile{Data: []byte(tt.disables.text)}
		}
		if got := Agents(root, tt.cloud, "eth0"); len(got) != 0 {
			t.Errorf("%s, stopped: got %q", tt.agent, got)
		}
	}
}

func TestCloudNetconfigReadsTheFilesOfTheNetworkService(t *testing.T) {
	const defaults, ifcfg = "etc/default/cloud-netconfig", "etc/sysconfig/network/ifcfg-eth0"
	for _, tt := range []struct {
		service, on, off string
		found            bool
	}{
		{"wicked", defaults, ifcfg, false},
		{"wicked", ifcfg, defaults, true},
		{"NetworkManager", defaults, ifcfg, true},
		{"NetworkManager", ifcfg, defaults, false},
	} {
		root := fstest.MapFS{
			"etc/systemd/system/multi-user.target.wants/" + tt.service + ".service": {},
			tt.on:  {Data: []byte("CLOUD_NETCONFIG_MANAGE=yes")},
			tt.off: {Data: []byte("CLOUD_NETCONFIG_MANAGE=no")},
		}
		if got := Agents(root, machine.AWS, "eth0"); len(got) > 0 != tt.found {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
