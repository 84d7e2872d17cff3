package bgp

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

var vip = netip.MustParseAddr("192.0.2.50")

// A lab has two nodes, a router and a client, whose way to the address leads over the router.
// Both nodes have the address on lo and answer there, whoever owns it: what is tested is where
// the router sends its packets. Two more hosts can be rack switches.
type lab struct {
	*testing.T
	*netlab.Lab
	router, client *netlab.Host
	binary         string
	flows          []net.Conn
	// routes asks the router for its routes to the address; sign stands before the node that
	// one leads to.
	routes func() (string, error)
	sign   string
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{T: t, Lab: netlab.ForTest(t, netlab.Options{Nodes: 2, Clients: 4, Subnet4: netip.MustParsePrefix("10.0.0.0/24")})}
	l.router, l.client = l.Client(0), l.Client(1)
	l.binary = filepath.Join(t.TempDir(), "raftvip-bgp")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w", "-o", l.binary, "github.com/raftvip/raftvip/cmd/raftvip-bgp").CombinedOutput(); err != nil {
		t.Fatalf("build: %v: %s", err, out)
	}
	// A flow is told from others by its ports, and no redirect tells the client of a shorter way.
	l.exec(l.router, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.fib_multipath_hash_policy=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	l.exec(l.client, "ip", "route", "add", vip.String(), "via", l.router.Addr4(netlab.Front).String())
	for _, n := range l.Nodes() {
		l.exec(n, "ip", "address", "add", vip.String()+"/32", "dev", "lo")
		l.serve(n)
	}
	for range 16 {
		l.flows = append(l.flows, l.dial())
	}
	return l
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) exec(h *netlab.Host, args ...string) string {
	l.Helper()
	out, err := h.Exec(l.Context(), args...)
	l.must(err)
	return out
}

// serve answers each packet with the name of the node.
func (l *lab) serve(n *netlab.Host) {
	l.Helper()
	var c net.PacketConn
	l.must(n.Do(func() (err error) {
		c, err = net.ListenPacket("udp", netip.AddrPortFrom(vip, 7).String())
		return err
	}))
	var done sync.WaitGroup
	done.Go(func() {
		b := make([]byte, 16)
		for {
			_, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = c.WriteTo([]byte(n.Name()), from)
		}
	})
	l.Cleanup(func() { c.Close(); done.Wait() })
}

func (l *lab) dial() net.Conn {
	l.Helper()
	var c net.Conn
	l.must(l.client.Do(func() (err error) {
		c, err = net.Dial("udp", netip.AddrPortFrom(vip, 7).String())
		return err
	}))
	l.Cleanup(func() { c.Close() })
	return c
}

// ask returns who answers on a flow, "" for nobody.
func ask(c net.Conn) string {
	b := make([]byte, 16)
	_ = c.SetDeadline(time.Now().Add(time.Second))
	if _, err := c.Write([]byte("?")); err != nil {
		return ""
	}
	n, err := c.Read(b)
	if err != nil {
		return ""
	}
	return string(b[:n])
}

// answers says how many flows each node answers.
func (l *lab) answers() map[string]int {
	all := make(map[string]int)
	for _, c := range l.flows {
		all[ask(c)]++
	}
	return all
}

// allBy waits until one node answers all flows.
func (l *lab) allBy(n *netlab.Host) {
	l.Helper()
	netlab.MustWait(l, 20*time.Second, n.Name()+" to answer alone", func() error {
		if all := l.answers(); all[n.Name()] != len(l.flows) {
			return fmt.Errorf("answers: %v", all)
		}
		return nil
	})
}

// lost says how many requests were not answered while f ran.
func (l *lab) lost(f func()) int {
	var asking sync.WaitGroup
	done, lost := make(chan struct{}), 0
	asking.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
			if ask(l.flows[i%len(l.flows)]) == "" {
				lost++
			}
		}
	})
	f()
	close(done)
	asking.Wait()
	return lost
}

// A speaking is a raftvip-bgp that runs, and to which the test is the daemon.
type speaking struct {
	*lab
	*netlab.Proc
	in  *os.File
	out *json.Decoder
	id  uint64
}

// start runs raftvip-bgp in a node and says hello.
func (l *lab) start(n *netlab.Host, s message.BGP) *speaking {
	l.Helper()
	in, requests, err := os.Pipe()
	l.must(err)
	answers, out, err := os.Pipe()
	l.must(err)
	l.Cleanup(func() { requests.Close(); answers.Close() })
	p, err := n.Start(netlab.Cmd{Args: []string{l.binary}, Stdin: in, Stdout: out})
	in.Close()
	out.Close()
	l.must(err)
	d := &speaking{lab: l, Proc: p, in: requests, out: json.NewDecoder(bufio.NewReader(answers))}
	if a := d.ask(message.Request{Do: message.Hello, Settings: &message.Settings{BGP: &s}}); !a.OK {
		l.Fatalf("hello: %+v", a.Error)
	}
	return d
}

// ask sends a request and returns the answer.
func (d *speaking) ask(r message.Request) (a message.Answer) {
	d.Helper()
	d.id++
	r.Version, r.ID = message.Version, d.id
	b, err := json.Marshal(r)
	d.must(err)
	_, err = d.in.Write(append(b, '\n'))
	d.must(err)
	if r.Do != message.Lease {
		d.must(d.out.Decode(&a))
	}
	return a
}

// request is one about the address, owned in an epoch for an hour.
func request(do message.Verb, epoch uint64) message.Request {
	return message.Request{
		Do: do, Group: "default", Instance: "WEB", Epoch: epoch, LeaseEnd: (boottime.Now() + time.Hour).Seconds(),
		Addresses: []message.Address{{Address: vip, Length: 32, Device: "lo"}},
	}
}

// own has the node own the address in an epoch, and waits until a neighbor has been told.
func (d *speaking) own(epoch uint64) {
	d.Helper()
	netlab.MustWait(d, 20*time.Second, d.Host().Name()+" to announce", func() error {
		if a := d.ask(request(message.Ensure, epoch)); !a.OK || !a.Here {
			return fmt.Errorf("%+v %v", a, a.Error)
		}
		return nil
	})
}

// up waits until all sessions are up.
func (d *speaking) up() {
	d.Helper()
	netlab.MustWait(d, 20*time.Second, "the sessions of "+d.Host().Name(), func() error {
		if a := d.ask(request(message.Preflight, 0)); !a.OK || a.Warning != "" {
			return fmt.Errorf("%+v %v", a, a.Error)
		}
		return nil
	})
}

// sees waits until the node knows that the router prefers the other.
func (d *speaking) sees(other *netlab.Host) {
	d.Helper()
	want := other.Addr4(netlab.Front).String()
	netlab.MustWait(d, 10*time.Second, d.Host().Name()+" to see that "+want+" has the address", func() error {
		if a := d.ask(request(message.Observe, 0)); !a.OK || a.Here || a.Holder != want {
			return fmt.Errorf("%+v %v", a, a.Error)
		}
		return nil
	})
}

// settings are those of a node whose only neighbor is the router.
func (l *lab) settings() message.BGP {
	return message.BGP{
		Name: "tor", LocalAS: 65001, HoldTime: time.Minute, PreferEpoch: message.PreferMED, Linger: time.Second,
		Neighbors: []message.Neighbor{{Address: l.router.Addr4(netlab.Front), Port: 179, RemoteAS: 65000}},
	}
}

// documented is the example for a program in docs/cloud/bgp.md, whose nodes are those of the lab.
func (l *lab) documented(program string) string {
	l.Helper()
	page, err := os.ReadFile("../../../../docs/cloud/bgp.md")
	l.must(err)
	_, example, _ := strings.Cut(string(page), "```"+program+"\n")
	example, _, found := strings.Cut(example, "```\n")
	if !found {
		l.Fatalf("docs/cloud/bgp.md has no example for %s", program)
	}
	return example
}

// startFRR runs FRR as the router.
func (l *lab) startFRR() {
	l.Helper()
	_, err := l.Lab.StartFRR(l.router, "bgpd", l.documented("frr"))
	l.must(err)
	l.sign = "from "
	l.routes = func() (string, error) {
		return l.AskFRR(l.Context(), l.router, "show bgp ipv4 unicast "+vip.String()+"/32")
	}
}

// startBIRD runs BIRD as the router, with more protocols.
func (l *lab) startBIRD(more string) {
	l.Helper()
	_, err := l.Lab.StartBIRD(l.router, l.documented("bird")+more)
	l.must(err)
	l.sign = "via "
	l.routes = func() (string, error) {
		return l.AskBIRD(l.Context(), l.router, "show route for "+vip.String()+" all")
	}
}

// known waits until the router has a route to the address from so many nodes.
func (l *lab) known(want int) {
	l.Helper()
	netlab.MustWait(l, 20*time.Second, fmt.Sprintf("the router to know %d routes", want), func() error {
		out, err := l.routes()
		if err != nil {
			return err
		}
		got := 0
		for _, n := range l.Nodes() {
			if strings.Contains(out, l.sign+n.Addr4(netlab.Front).String()+" ") {
				got++
			}
		}
		if got != want {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}
