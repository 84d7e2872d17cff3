package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// envWhole runs the variants of the connection tests that CI leaves out.
const envWhole = "RAFTVIP_CONNECTIONS_WHOLE"

// Every node publishes a port by NAT, and one has a local route too. The prober judges them all the time.
func TestOnlyTheOwnerAnswersThroughNATOrALocalRoute(t *testing.T) {
	t.Parallel()
	variants := [][2]string{{"", ""}}
	if os.Getenv(envWhole) == "1" {
		variants = append(variants, [2]string{"guard bpf-clsact\n ownership separate", ""}, [2]string{"guard nft", ""}, [2]string{"", "use_vmac"})
	}
	for _, v := range variants {
		t.Run(strings.Join(strings.Fields("default "+v[0]+v[1]), " "), func(t *testing.T) {
			c := published.start(t, 3, v[0], v[1])
			a, b, third, client := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Lab.Client(0)
			refuses := func(n *Node) {
				t.Helper()
				c.pinClient(n)
				for _, vip := range bothFamilies {
					must(t, client.Do(func() error {
						if conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(vip, namePort).String(), 200*time.Millisecond); err == nil {
							defer conn.Close()
							if name, _ := askName(conn); name == n.Name {
								return fmt.Errorf("%s accepts connections to %v", n.Name, vip)
							}
						}
						return nil
					}))
				}
			}
			c.connect(a).close()
			refuses(b)
			exec1(t, third.Host, "ip", "route", "add", "local", "10.99.0.100/30", "dev", "lo")
			const fix = "ip route del local 10.99.0.100/30"
			c.prints(third, "doctor", fix)
			exec1(t, third.Host, strings.Fields(fix)...)

			must(t, c.Lab.Split([]*netlab.Host{a.Host, client}, []*netlab.Host{b.Host, third.Host}))
			c.onlyOn(b)
			refuses(a)
			must(t, a.Kill())
			refuses(a)
			must(t, a.Start())
			must(t, a.WaitServing(bounded(t, connectionWait)))
			refuses(a)
		})
	}
}

// Nothing guards an interface that appears after the daemon's death, so the address must not stay.
func TestKilledDaemonsAddressExpires(t *testing.T) {
	c := newCluster(t, setup{nodes: 1})
	n := c.Nodes[0]
	netlab.NeedsGuard(t, "bpf-tcx")
	n.Wrapper = []string{"unshare", "-m", "sh", "-ec", `mount -t bpf bpf /sys/fs/bpf; exec "$@"`, "sh"}
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	if kind := status(t, n).Guard.Kind; kind != "bpf-tcx" {
		t.Fatalf("the guard is %s", kind)
	}
	must(t, c.WaitHeldBy(bounded(t, time.Minute), n, vip4))
	must(t, n.Kill())
	if out := exec1(t, n.Host, "ip", "-o", "address", "show", "to", vip4.String()); strings.Contains(out, "valid_lft forever") {
		t.Errorf("the address is permanent: %s", out)
	}
	if os.Getenv(envWhole) != "1" {
		return
	}
	client := c.Lab.Client(0)
	exec1(t, n.Host, "sh", "-ec", "ip link add late up type veth peer name late netns "+client.Namespace()+"; ip a add 10.77.0.1/24 dev late")
	exec1(t, client, "sh", "-ec", "ip link set late up; ip a add 10.77.0.2/24 dev late; ip r add "+vip4.String()+" dev late")
	serveName(t, n.Host, n.Name)
	netlab.MustWait(t, 40*time.Second, "silence on the new interface", func() error {
		return client.Do(func() error {
			conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(vip4, namePort).String(), 2*time.Second)
			if err != nil {
				return nil
			}
			conn.Close()
			time.Sleep(time.Second)
			return fmt.Errorf("%s answers", n.Name)
		})
	})
}
