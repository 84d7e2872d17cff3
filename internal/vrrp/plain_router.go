package vrrp

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// assign matches the file's instances to running routers: first by virtual router identity, which
// survives a rename, then by name. A router may be left without an instance.
func (p *Plain) assign(c *config.Config) {
	for _, vr := range p.routers {
		vr.instance = nil
	}
	var waiting []*config.Instance
	for _, in := range c.Instances {
		if plain(in) {
			waiting = append(waiting, in)
		}
	}
	for _, fits := range []func(*plainRouter, *config.Instance) bool{
		func(vr *plainRouter, in *config.Instance) bool { return vr.name == in.Name && vr.is(in) },
		(*plainRouter).is,
		func(vr *plainRouter, in *config.Instance) bool { return vr.name == in.Name },
		func(vr *plainRouter, _ *config.Instance) bool { return vr.speaker == nil },
	} {
		waiting = slices.DeleteFunc(waiting, func(in *config.Instance) bool {
			i := slices.IndexFunc(p.routers, func(vr *plainRouter) bool { return vr.instance == nil && fits(vr, in) })
			if i >= 0 {
				p.routers[i].name, p.routers[i].instance = in.Name, in
			}
			return i >= 0
		})
	}
	for _, in := range waiting {
		vr := p.addRouter()
		vr.name, vr.instance = in.Name, in
	}
}

// is tells whether the router is that of an instance.
func (vr *plainRouter) is(in *config.Instance) bool {
	return vr.speaker != nil && vr.settings.sameRouter(settingsOf(in))
}

func (p *Plain) addRouter() *plainRouter {
	gate := vip.NewGate(nil, 0, nil)
	vr := &plainRouter{slot: &gates.Slot{Gate: gate, Holding: p.hold(gate), OwnLease: true, Unguarded: true}}
	if len(p.routers) == 0 {
		p.tasks.start(p.keep)
	}
	p.routers = append(p.routers, vr)
	// Only the Holding signals changes of an address, such as its announcement.
	p.tasks.start(func(ctx context.Context) error { forward(ctx, vr.slot.Holding.Changed, p.addressChanged); return nil })
	return vr
}

// end stops an instance: the peers are told when its addresses are down.
func (p *Plain) end(vr *plainRouter) {
	vr.endSpeaker()
	vr.slot.Revoke()
	vr.last = plainDecision{}
}

func (vr *plainRouter) endSpeaker() {
	if vr.speaker != nil {
		vr.speaker.Shutdown()
		vr.stop()
		vr.speaker, vr.stop = nil, nil
	}
}

// examine collects an instance's inputs, apart from its VRRP state.
func (p *Plain) examine(vr *plainRouter, report check.InstanceReport) {
	in := vr.instance
	whole := placement.InstanceOf(in)
	addrs, faults := p.place(whole, p.vmacs())
	priority := uint8(min(max(report.Effective, 1), 255))
	if in.VRRP.NoPeerIsFault && len(in.VRRP.Peers) == 0 {
		faults = append(faults, "no unicast_peer (unicast_fault_no_peer)")
	}
	settings := settingsOf(in)
	_, members := syncOf(p.config(), in)
	settings.machine.Hybrid = members != nil
	if err := p.configure(vr, settings, placement.Advertised(whole), priority); err != nil {
		faults = append(faults, err.Error())
	}
	vr.wanted = addrs
	vr.inputs = plainInputs{
		started: p.now() >= in.VRRP.SilentUntil(p.began), claimed: p.claimed(in), check: report, faults: faults,
	}
	if vr.inputs.claimed != "" {
		// A reconciler removes listed addresses that it does not own, even those that the cluster
		// added.
		vr.wanted = nil
	}
}

// instruct has a virtual router take part, or not.
func (p *Plain) instruct(vr *plainRouter) {
	switch {
	case vr.speaker == nil:
	case decidePlain(vr.inputs).runs:
		vr.speaker.Startup()
	default:
		vr.speaker.Shutdown()
	}
}

// follow applies the file, the checks and the VRRP state to one instance. It returns the wanted
// state of the instance's Holding.
func (p *Plain) follow(vr *plainRouter) vip.Wanted {
	m, st := vr.slot.Checkpoint(), vrrpnet.Status{}
	if vr.speaker != nil {
		st = vr.speaker.Status()
		if st.State == vrrpcompat.Master {
			vr.slot.Mastered(m)
			vr.inputs.master = vr.slot.Permitted()
		}
		if st.Announcements > vr.claims {
			vr.slot.Holding.Counter(vr.instance.VRRP.LowerPrio.Repeat, vr.instance.VRRP.LowerPrio.Delay)
		}
		vr.claims = st.Announcements
	}
	d := decidePlain(vr.inputs)
	if d.state != vr.last.state {
		p.log.Info("vrrp only", "instance", vr.name, "state", d.state, "priority", vr.priority, "reason", cmpReason(d.why, st.Reason))
		if !d.up { // else the addresses tell, when they are announced
			defer p.changed.Notify()
		}
	}
	vr.last = d
	// A term of ownership ends with a loss, and routers come and go.
	term, own := m.Losses+1, false
	if d.up {
		own, _ = vr.slot.Open(term)
		if own {
			vr.slot.Gate.Renew(term, st.Until)
		}
	}
	return vip.Wanted{Own: own, Term: term, Addresses: vr.wanted, Schedule: placement.ScheduleOf(placement.InstanceOf(vr.instance).GARP, false)}
}

func cmpReason(why, reason string) string {
	if why != "" {
		return why
	}
	return reason
}

// configure creates or updates the instance's virtual router. A master stays master if the router's
// identity is unchanged.
func (p *Plain) configure(vr *plainRouter, s speakerSettings, addrs []netip.Addr, priority uint8) error {
	if vr.speaker != nil && vr.settings.sameRouter(s) {
		if !reflect.DeepEqual(vr.settings, s) {
			if err := vr.speaker.Reconfigure(p.describe(vr, s, addrs, priority)); err != nil {
				return err
			}
			vr.settings, vr.addrs, vr.priority = s, addrs, priority
		}
		return p.adjust(vr, addrs, priority)
	}
	vr.endSpeaker()
	vr.sink = vr.slot.Attach(false)
	r, err := p.newSpeaker(p.describe(vr, s, addrs, priority))
	if err != nil {
		return err
	}
	r.Shutdown() // the speaker is silent until this node decides to take part
	vr.speaker, vr.settings, vr.addrs, vr.priority, vr.began, vr.claims = r, s, addrs, priority, p.now(), 0
	vr.stop = p.tasks.start(func(ctx context.Context) error {
		var ends sync.WaitGroup
		defer ends.Wait()
		ends.Go(func() { forward(ctx, r.Changed, p.routerChanged) })
		return r.Run(ctx)
	})
	return nil
}

func (p *Plain) describe(vr *plainRouter, s speakerSettings, addrs []netip.Addr, priority uint8) vrrpnet.Config {
	s.net.IsVirtual = p.isVirtual
	return s.config(addrs, priority, vr.sink, p.log.With("instance", vr.name))
}

// adjust updates a running virtual router's addresses and priority.
func (p *Plain) adjust(vr *plainRouter, addrs []netip.Addr, priority uint8) error {
	if vr.priority != priority {
		vr.priority = priority
		vr.speaker.SetPriority(priority)
	}
	if !slices.Equal(vr.addrs, addrs) {
		if err := vr.speaker.SetAddresses(addrs); err != nil {
			return err
		}
		vr.addrs = addrs
	}
	if st := vr.speaker.Status(); cannotSpeak(st, p.now()-vr.began) {
		return fmt.Errorf("cannot speak VRRP: %w", st.Down)
	}
	return nil
}
