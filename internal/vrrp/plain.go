package vrrp

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// PlainLifetime is the kernel lifetime of the addresses of "vrrp only" instances. A dead daemon's
// addresses expire after it.
const PlainLifetime = 30 * time.Second

// Plain runs the instances with "vrrp only": VRRP routers without Raft, as
// keepalived's are. No guard enforces anything for them.
type Plain struct {
	log    *slog.Logger
	config func() *config.Config
	report func() check.Report
	// claimed is PlainConfig.Claimed.
	claimed func(*config.Instance) string
	// place resolves the addresses of an instance on this node. vmacs are the interfaces
	// with a virtual MAC, by instance.
	place      func(in state.Instance, vmacs map[string]string) (addrs []vip.Address, faults []string)
	hold       func(*vip.Gate) gates.Holding
	keep       func(context.Context) error // runs what puts addresses up
	newSpeaker func(vrrpnet.Config) (router, error)
	isVirtual  func(netip.Addr) bool
	changed    *wait.Signal
	now        func() time.Duration
	woken      chan struct{}
	tasks      tasks
	stint      wait.Stint // of iterate
	// routerChanged and addressChanged are Notify and changed.Notify, for the goroutines of each instance.
	routerChanged, addressChanged func()

	mu      sync.Mutex
	began   time.Duration
	turned  bool
	routers []*plainRouter // for ever
}

// A PlainConfig holds the dependencies of a Plain.
type PlainConfig struct {
	Log *slog.Logger
	// File returns the node's file as last read. Report returns the results of its checks.
	File   func() *config.Config
	Report func() check.Report
	// Claimed describes an instance's conflict with the cluster, or returns "".
	Claimed func(*config.Instance) string
	// Place resolves the addresses of an instance on this node. vmacs are the interfaces
	// with a virtual MAC, by instance.
	Place func(in state.Instance, vmacs map[string]string) (addrs []vip.Address, faults []string)
	// Keeper is the address reconciler. It has no guard and adds addresses with PlainLifetime. It
	// starts with the first instance.
	Keeper *vip.Keeper
	// IsVirtual reports whether an address is virtual and therefore unusable as a VRRP source.
	IsVirtual func(netip.Addr) bool
	// Changed is notified when the result of Status may have changed.
	Changed *wait.Signal
}

// NewPlain makes the routers of the instances with "vrrp only". It runs nothing before
// Run.
func NewPlain(c PlainConfig) *Plain {
	p := &Plain{
		log: c.Log, config: c.File, report: c.Report, now: boottime.Now, changed: c.Changed,
		claimed: c.Claimed, place: c.Place, woken: make(chan struct{}, 1),
		hold: func(g *vip.Gate) gates.Holding { return c.Keeper.Hold(g) }, keep: c.Keeper.Run,
		newSpeaker: func(c vrrpnet.Config) (router, error) { return vrrpnet.NewRouter(c) }, isVirtual: c.IsVirtual,
	}
	p.routerChanged, p.addressChanged = merged(p.Notify), merged(p.changed.Notify)
	return p
}

// Claimed returns why a "vrrp only" instance must not run next to a cluster in state s, or "". Only
// the cluster's owner may serve the cluster's instances and addresses.
func Claimed(s *state.State, in *config.Instance) string {
	for _, have := range s.Instances {
		if have.Name == in.Name {
			return fmt.Sprintf(`the cluster has instance %s too: write vrrp only in the owner's file as well, and run "raftvip reload" there`, in.Name)
		}
	}
	for _, a := range in.Addresses {
		if other, _, ok := s.AddressOf(a.Prefix.Addr()); ok {
			return fmt.Sprintf("the cluster has address %s too, in instance %s", a.Prefix.Addr(), other.Name)
		}
	}
	return ""
}

// A router is a speaker that can leave the election for a while.
type router interface {
	speaker
	Startup()
	Shutdown()
}

// A plainRouter is that of one instance. It is written with Plain.mu held.
type plainRouter struct {
	name     string
	slot     *gates.Slot
	sink     vrrpnet.Sink // of the speaker
	speaker  router
	settings speakerSettings
	began    time.Duration
	stop     func()
	addrs    []netip.Addr
	priority uint8
	claims   uint64
	last     plainDecision
	instance *config.Instance // nil: not in the file any more
	// inputs belong to the current iteration. wanted are the instance's addresses.
	inputs plainInputs
	wanted []vip.Address
}

// Notify tells the loop that the file, a check or the cluster's state may have changed.
func (p *Plain) Notify() { wait.Notify(p.woken) }

func plain(in *config.Instance) bool { return in.VRRP != nil && in.VRRP.Mode == config.VRRPOnly }

// Run is the loop. At the end the routers have left the election and the addresses
// are gone. It returns the errors of the keeper and the routers.
func (p *Plain) Run(ctx context.Context) error {
	tasks, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- p.tasks.run(tasks) }()
	p.mu.Lock()
	p.began = p.now()
	p.mu.Unlock()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		timer.Reset(p.iterate())
		select {
		case <-ctx.Done():
		case <-p.woken:
		case <-timer.C:
		}
	}
	p.mu.Lock()
	for _, vr := range p.routers {
		p.end(vr)
		vr.slot.Holding.Set(vip.Wanted{})
	}
	p.mu.Unlock()
	stop() // the keeper deletes what is left
	return <-ended
}

// iterate processes every instance once and returns the delay until the next iteration.
func (p *Plain) iterate() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.config()
	report := p.report()
	p.stint.Begin()
	p.assign(c)
	for _, vr := range p.routers {
		p.stint.GiveWay()
		if vr.instance == nil {
			p.end(vr)
			continue
		}
		p.examine(vr, instanceReport(report, vr.instance))
	}
	groups := p.syncGroups(c)
	for _, g := range groups {
		g.share()
	}
	for _, vr := range p.routers {
		if vr.instance != nil {
			p.instruct(vr)
		}
	}
	for _, g := range groups {
		g.decide()
	}
	var all []gates.Holding
	var wants []vip.Wanted
	for _, vr := range p.routers {
		want := vip.Wanted{}
		if vr.instance != nil {
			want = p.follow(vr)
		}
		all, wants = append(all, vr.slot.Holding), append(wants, want)
	}
	gates.SetAll(all, wants)
	p.turned = true
	if len(p.routers) == 0 {
		return time.Minute // whoever reads a file with one wakes this loop
	}
	return wait.UntilAligned(time.Second)
}

func instanceReport(r check.Report, in *config.Instance) check.InstanceReport {
	for _, i := range r.Instances {
		if i.Name == in.Name {
			return i
		}
	}
	return check.InstanceReport{Base: in.Priority, Effective: in.Priority}
}

// vmacs are the interfaces with a virtual MAC, by instance. It is called by the loop.
func (p *Plain) vmacs() map[string]string {
	out := make(map[string]string)
	for _, vr := range p.routers {
		if vr.speaker != nil && vr.settings.net.VMAC != nil {
			if link := vr.speaker.Status().VMAC; link != "" {
				out[vr.name] = link
			}
		}
	}
	return out
}

// Ready reports whether every instance has been processed once.
func (p *Plain) Ready() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.turned
}

// Status returns the state of all "vrrp only" instances. names maps VRRP source addresses to node
// names.
func (p *Plain) Status(names map[netip.Addr]string) []api.VirtualRouter {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []api.VirtualRouter
	for _, vr := range p.routers {
		if vr.instance == nil {
			continue
		}
		v := api.VirtualRouter{Instance: vr.name, Mode: string(config.VRRPOnly), Guarantee: plainGuarantee}
		if vr.speaker != nil {
			describeSpeaker(&v, vr.settings, vr.speaker.Status(), names)
		}
		v.State, v.Up, v.Losses = vr.last.state, vr.last.up && vr.slot.Permitted(), vr.slot.Checkpoint().Losses
		v.Why, v.Period = vr.last.why, v.Losses
		if v.Why == "" && vr.speaker != nil {
			v.Why = vr.speaker.Status().Reason
		}
		for _, k := range vr.slot.Holding.Status().Addresses {
			v.Addresses = append(v.Addresses, KeptAddress(vr.name, k))
		}
		out = append(out, v)
	}
	return out
}
