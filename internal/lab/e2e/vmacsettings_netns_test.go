package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestVirtualMACKeepsItsSettings: udev applies sysctl.d to each new interface, and "sysctl --system" does so at any later time.
func TestVirtualMACKeepsItsSettings(t *testing.T) {
	c := newCluster(t, setup{nodes: 1})
	n := c.Nodes[0]
	instance := func(name string, id int, mode string) Instance {
		return Instance{Name: name, VRID: id, Priority: 100, VRRP: mode, VIPs: []netip.Addr{c.Lab.VIP4(id)}, More: []string{"use_vmac"}}
	}
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", Confs(instance("A", 100, "off"), instance("B", 102, "only"))))
	must(t, c.Found(bounded(t, time.Minute)))

	for _, id := range []int{100, 102} {
		link := fmt.Sprint("vrrp.", id)
		netlab.MustWait(t, time.Minute, "the address on "+link, func() error {
			_, err := n.Host.Exec(t.Context(), "sh", "-c", "ip address show dev "+link+" | grep inet")
			return err
		})
		for _, other := range []map[string]string{
			{"ipv4/conf/" + link + "/rp_filter": "1"},
			{"ipv4/conf/all/rp_filter": "1"},
			// The kernel reports none of these. With arp_ignore 0, the interface would answer for the other instance meanwhile.
			{"ipv4/conf/" + link + "/arp_ignore": "2", "ipv4/conf/" + link + "/accept_local": "0", "ipv6/conf/" + link + "/accept_ra": "1"},
		} {
			var read, write string
			for name, value := range other {
				read += "grep -H . /proc/sys/net/" + name + "\n"
				write += "echo " + value + " >/proc/sys/net/" + name + "\n"
			}
			want := exec1(t, n.Host, "sh", "-ec", read)
			exec1(t, n.Host, "sh", "-ec", write)
			netlab.MustWait(t, 20*time.Second, "raftvip's settings after "+strings.TrimSpace(write), func() error {
				if got := exec1(t, n.Host, "sh", "-ec", read); got != want {
					return fmt.Errorf("got %q, want %q", got, want)
				}
				return nil
			})
		}
		says(t, n, expectation{findings: []doctor.Finding{{Check: doctor.CheckSysctl, Node: n.Name, Interface: link, Result: doctor.OK, Seen: "rp_filter is 0"}}})
	}
}

// A distribution's file makes the filter strict, and the operator's file then turns it off for clients behind another route.
func TestVirtualMACLeavesTheFilterOfTheLastFile(t *testing.T) {
	c := newCluster(t, setup{nodes: 1})
	n := c.Nodes[0]
	instance := Instance{Name: "A", VRID: 100, Priority: 100, VRRP: "off", VIPs: []netip.Addr{vip4}, More: []string{"use_vmac"}}
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", Confs(instance)))
	must(t, c.Found(bounded(t, time.Minute)))
	owner(t, c, n)

	const bothFiles = `cd /proc/sys/net/ipv4/conf; echo 0 >eth0/rp_filter
		echo 1 >all/rp_filter; sleep 0.02; echo 0 >all/rp_filter
		sleep 1; cat eth0/rp_filter`
	if got := strings.TrimSpace(exec1(t, n.Host, "sh", "-ec", bothFiles)); got != "0" {
		t.Errorf("after all/rp_filter was 1 and then 0, eth0/rp_filter is %s, want 0", got)
	}
}
