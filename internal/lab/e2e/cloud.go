package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// CloudOptions describe a provider and its network.
type CloudOptions struct {
	// Provider is aws, hetzner or openstack.
	Provider string
	VIP      netip.Addr
	// Delay is how long after a request the provider still delivers as before.
	Delay time.Duration
	// Bits is the prefix length of the nodes' addresses: 24 for one subnet, 31 for a zone each, or 32.
	Bits int
}

// An APIState says what a provider's API does. Its metadata service and its network always work.
type APIState int32

// The states of the API.
const (
	APIWorks APIState = iota
	APIFails
	APIHangs
)

// A Cloud is a slow provider in a lab. The first client is its router, and serves its API and its metadata.
type Cloud struct {
	CloudOptions
	netlab.Fabric
	Fake interface {
		http.Handler
		Set(cloudfake.Faults)
		Holders() map[string]string
	}
	URL string

	nodes []*netlab.Host
	ids   []string // the provider's names of the nodes
	// lag is the part of Delay that follows the change in the API.
	lag     time.Duration
	state   atomic.Int32
	holder  atomic.Pointer[netlab.Host]
	moves   atomic.Int32
	server  http.Server
	stop    context.CancelFunc
	running sync.WaitGroup
	err     error // of deliver
}

// StartCloud starts a provider. Close it before the lab.
func StartCloud(ctx context.Context, lab *netlab.Lab, o CloudOptions) (_ *Cloud, err error) {
	c := &Cloud{CloudOptions: o, nodes: lab.Nodes()}
	if c.Fabric, err = lab.StartFabric(ctx, lab.Client(0)); err != nil {
		return nil, err
	}
	err = c.Deliver(o.VIP, nil)
	for _, h := range c.nodes {
		err = errors.Join(err, c.Configure(ctx, h))
	}
	if err != nil {
		return nil, err
	}
	var ln net.Listener
	if err := c.Router.Do(func() (err error) {
		ln, err = net.Listen("tcp", c.Router.Addr4(netlab.Front).String()+":0")
		return err
	}); err != nil {
		return nil, err
	}
	c.makeFake()
	c.URL, c.server.Handler = "http://"+ln.Addr().String(), http.HandlerFunc(c.serve)
	ctx, c.stop = context.WithCancel(context.WithoutCancel(ctx))
	c.running.Go(func() { _ = c.server.Serve(ln) }) // until Close
	c.running.Go(func() { c.err = c.deliver(ctx) })
	return c, nil
}

// Close stops the provider.
func (c *Cloud) Close() error {
	c.stop()
	err := c.server.Close()
	c.running.Wait()
	return errors.Join(err, c.err)
}

// Configure gives a node its address and its route, as DHCP would.
func (c *Cloud) Configure(ctx context.Context, h *netlab.Host) error {
	_, err := h.Exec(ctx, "sh", "-ec", fmt.Sprintf("ip address flush dev eth0 scope global; ip address add %v/%d dev eth0; ip route replace default via %v dev eth0 onlink",
		h.Addr4(netlab.Front), c.Bits, c.Router.Addr4(netlab.Front)))
	return err
}

// strangerName is a machine on AWS that is no node.
const strangerName = "stranger"

func (c *Cloud) makeFake() {
	switch c.Provider {
	case "hetzner":
		var floating []string
		if !c.VIP.IsPrivate() {
			floating = []string{c.VIP.String()}
		}
		c.Fake, c.ids = cloudfake.NewHetzner(floating).Unassigned(), []string{"1", "2"}
	case "openstack":
		c.Fake, c.ids, c.lag = cloudfake.NewOpenStack([]string{c.VIP.String()}).Unassigned(), []string{"a", "b"}, c.Delay
	default:
		var machines []cloudfake.Machine
		for _, h := range c.nodes {
			c.ids = append(c.ids, h.Name())
			machines = append(machines, cloudfake.Machine{Name: h.Name(), MAC: h.MAC(netlab.Front).String(), Address: h.Addr4(netlab.Front)})
		}
		machines = append(machines, cloudfake.Machine{Name: strangerName, MAC: c.Router.MAC(netlab.Front).String(), Address: c.Router.Addr4(netlab.Front)})
		// The metadata must not confirm a move before deliver has made it.
		c.Fake, c.lag = cloudfake.NewAWS(netip.PrefixFrom(machines[0].Address, 24).Masked(), machines...), c.Delay-4*deliverEvery
	}
	c.Fake.Set(cloudfake.Faults{Delay: c.Delay})
}

// SetAPI breaks or repairs the API.
func (c *Cloud) SetAPI(s APIState) { c.state.Store(int32(s)) }

func (c *Cloud) serve(w http.ResponseWriter, r *http.Request) {
	metadata := strings.HasPrefix(r.URL.Path, "/latest/") || strings.HasPrefix(r.URL.Path, "/machine/")
	if metadata || APIState(c.state.Load()) == APIWorks {
		c.Fake.ServeHTTP(w, r)
		return
	}
	for APIState(c.state.Load()) == APIHangs {
		if wait.Sleep(r.Context(), 100*time.Millisecond) != nil {
			return
		}
	}
	http.Error(w, "the API is down", http.StatusInternalServerError)
}

const deliverEvery = 5 * time.Millisecond

// deliver makes the network follow the API until ctx ends.
func (c *Cloud) deliver(ctx context.Context) error {
	type change struct {
		to  *netlab.Host
		due time.Time
	}
	var queue []change
	var newest *netlab.Host
	for wait.Sleep(ctx, deliverEvery) == nil {
		var to *netlab.Host
		if i := slices.Index(c.ids, c.Fake.Holders()[c.VIP.String()]); i >= 0 {
			to = c.nodes[i]
		}
		if to != newest {
			newest, queue = to, append(queue, change{to, time.Now().Add(c.lag)})
			if to != nil {
				c.moves.Add(1)
			}
		}
		for ; len(queue) > 0 && !queue[0].due.After(time.Now()); queue = queue[1:] {
			if err := c.Deliver(c.VIP, queue[0].to); err != nil {
				return err
			}
			c.holder.Store(queue[0].to)
		}
	}
	return nil
}

// Holder returns the node to which the network delivers, or nil.
func (c *Cloud) Holder() *netlab.Host { return c.holder.Load() }

// Moves counts how often the API has given the address to another node.
func (c *Cloud) Moves() int { return int(c.moves.Load()) }

// Block returns a cloud block that sends all of a node's requests to this provider. lines are further keywords.
func (c *Cloud) Block(h *netlab.Host, lines ...string) string {
	id := c.ids[slices.Index(c.nodes, h)]
	endpoint, metadata := c.URL, c.URL+"/machine/"+id
	switch c.Provider {
	case "aws":
		metadata = c.URL + "?machine=" + id
	case "openstack":
		endpoint += "/identity/v3"
	}
	return fmt.Sprintf("cloud %s {\n driver %[1]s\n endpoint %s\n metadata %s\n %s\n}\n", c.Provider, endpoint, metadata, strings.Join(lines, "\n "))
}

// Equip installs the driver that lies beside a raftvip program on a machine, and a file with only the Block.
func (c *Cloud) Equip(m *netlab.Machine, raftvip string, lines ...string) error {
	return errors.Join(m.Install(filepath.Join(filepath.Dir(raftvip), "raftvip-cloud"), "/usr/sbin/raftvip-cloud", 0o755),
		m.WriteFile("/etc/raftvip/raftvip.conf", c.Block(m.Host, lines...), 0o640))
}

// Hook returns a notify_master script with which keepalived takes the address on AWS.
func (c *Cloud) Hook(h *netlab.Host) string {
	return fmt.Sprintf("#!/bin/sh\nexec curl -sf -m 15 -H 'Authorization: AWS4-HMAC-SHA256 Credential=hook/eu-west-1/ec2/aws4_request' "+
		"-d 'Action=AssignPrivateIpAddresses&AllowReassignment=true&NetworkInterfaceId=eni-%s&PrivateIpAddress.1=%v' %s\n", h.Name(), c.VIP, c.URL)
}
