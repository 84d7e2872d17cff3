package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func awaitAddressOn(t *testing.T, n *Node, link string) {
	t.Helper()
	netlab.MustWait(t, time.Minute, "the address on "+link, func() error {
		_, err := n.Host.Exec(t.Context(), "sh", "-c", "ip address show dev "+link+" | grep inet")
		return err
	})
}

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
		awaitAddressOn(t, n, link)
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

// A value that "all" has for a second stays on the interfaces. The logged command takes it back.
func TestVirtualMACLogsHowToTakeTheFilterBack(t *testing.T) {
	for _, mode := range []string{"off", "only"} {
		t.Run("vrrp "+mode, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 1})
			n := c.Nodes[0]
			instance := Instance{Name: "A", VRID: 100, Priority: 100, VRRP: mode, VIPs: []netip.Addr{vip4}, More: []string{"use_vmac"}}
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", Confs(instance)))
			exec1(t, n.Host, "sh", "-ec", "ip link add up.link type veth peer name loose; sysctl -w net.ipv4.conf.loose.rp_filter=2")
			if mode == "off" {
				must(t, c.Found(bounded(t, time.Minute)))
			} else {
				must(t, n.Start())
			}
			awaitAddressOn(t, n, "vrrp.100")
			filters := func() string { return exec1(t, n.Host, "sh", "-ec", "grep . /proc/sys/net/ipv4/conf/*/rp_filter") }
			before := filters()

			exec1(t, n.Host, "sysctl", "-w", "net.ipv4.conf.all.rp_filter=1")
			const logged = `moved net.ipv4.conf.all.rp_filter .* value=1 undo="(sysctl -w [^"]+)"`
			logsLine(t, n, logged)
			if got := filters(); !strings.Contains(got, "eth0/rp_filter:1") {
				t.Errorf("after the move, the filters are\n%swant 1 on eth0", got)
			}
			exec1(t, n.Host, "sh", "-ec", regexp.MustCompile(logged).FindStringSubmatch(n.Daemon().Output())[1])
			if got := filters(); got != before {
				t.Errorf("after the logged command, the filters are\n%swant\n%s", got, before)
			}
		})
	}
}
