package vrrp

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

func TestDelayAfterBootCountsFromTheBoot(t *testing.T) {
	const s, afterBoot = time.Second, time.Minute
	for _, tt := range []struct {
		began, startupDelay, now time.Duration
		speaks                   bool
	}{
		{10 * s, 0, 59 * s, false},
		{10 * s, 0, 60 * s, true},
		{10 * s, 5 * s, 59 * s, false},
		{58 * s, 5 * s, 62 * s, false},
		{600 * s, 0, 600 * s, true},
	} {
		hybrid := newRig(t)
		v := hybrid.conf.Instances[0].VRRP
		v.StartupDelay, v.DelayAfterBoot = tt.startupDelay, afterBoot
		hybrid.began, hybrid.clock = tt.began, tt.now
		hybrid.state.Instances = placement.InstancesOf(hybrid.conf)
		hybrid.turn(false, false, false)
		hybrid.last().become(vrrpcompat.Backup)
		hybrid.turn(true, false, false)
		if got := hybrid.last().st.Entitled; got != tt.speaks {
			t.Errorf("vrrp hybrid, %+v: may become master: got %v", tt, got)
		}

		only := newPlainRig(t, "A 1")
		v = only.conf.Instances[0].VRRP
		v.StartupDelay, v.DelayAfterBoot = tt.startupDelay, afterBoot
		only.began, only.now = tt.began, func() time.Duration { return tt.now }
		only.iterate()
		if got := only.states(); (got == "a backup") != tt.speaks {
			t.Errorf("vrrp only, %+v: got %q", tt, got)
		}
	}
}

func TestStartupDelayEndsWithAnotherMembers(t *testing.T) {
	for name, tt := range map[string]struct {
		other  []Member
		speaks bool
	}{
		"beside keepalived alone":         {nil, false},
		"a member follows keepalived":     {[]Member{{}}, false},
		"a member is in its own delay":    {[]Member{{NoMaster: true}}, false},
		"a member was master":             {[]Member{{Master: true}}, true},
		"a member would have been master": {[]Member{{NoMaster: true, Due: true}}, true},
	} {
		r := newRig(t)
		r.conf.Instances[0].VRRP.StartupDelay, r.clock = 20*time.Second, 3*time.Second
		r.state.Instances, r.known = placement.InstancesOf(r.conf), map[string][]Member{"V": tt.other}
		r.turn(false, true, false)
		r.last().become(vrrpcompat.Backup)
		r.known = nil // the hand-over ends what the member has reported
		r.turn(true, false, false)
		if got := r.last().st.Entitled; got != tt.speaks {
			t.Errorf("%s: may become master: got %v, want %v", name, got, tt.speaks)
		}
	}
}

// ownsInDelay returns a node that has got the group from the master, 3 s into its start-up delay.
func ownsInDelay(t *testing.T, delay time.Duration, prepare func(*rig)) *rig {
	r := newRig(t)
	prepare(r)
	r.conf.Instances[0].VRRP.StartupDelay, r.clock = delay, 3*time.Second
	r.state.Instances, r.known = placement.InstancesOf(r.conf), map[string][]Member{"V": {{Master: true}}}
	r.turn(false, true, false)
	r.last().become(vrrpcompat.Backup)
	r.turn(true, false, true)
	return r
}

func TestOwnerInItsStartupDelayLetsAPeerPreempt(t *testing.T) {
	const delay, own = 20 * time.Second, 100
	r := ownsInDelay(t, delay, func(*rig) {})
	if got, speaks := r.routers["V"].priority, r.last().st.Entitled; got != lowestPriority || !speaks {
		t.Errorf("in the delay: priority %d, may become master: %v; want %d and true", got, speaks, lowestPriority)
	}
	r.clock = delay
	r.turn(true, false, true)
	if got := r.routers["V"].priority; got != own {
		t.Errorf("after the delay: priority %d, want %d", got, own)
	}
}

// The delay may cover the start of the application that the hook promotes.
func TestNodeWithAMasterHookKeepsItsStartupDelay(t *testing.T) {
	const delay = 20 * time.Second
	for _, priority := range []int{100, vrrpcompat.PriorityOwner} {
		r := ownsInDelay(t, delay, func(r *rig) { r.tracked.HasMasterHook, r.conf.Instances[0].Priority = true, priority })
		if r.last().st.Entitled {
			t.Errorf("priority %d: the node may become master in its delay", priority)
		}
		r.clock = delay
		r.turn(true, false, true)
		if got, speaks := int(r.routers["V"].priority), r.last().st.Entitled; got != priority || !speaks {
			t.Errorf("after the delay: priority %d, may become master: %v; want %d and true", got, speaks, priority)
		}
	}
}

// An interrupted migration turns VRRP on again.
func TestOwnerThatBeginsToSpeakAgainHasNoDelayLeft(t *testing.T) {
	r := ownsInDelay(t, 20*time.Second, func(r *rig) { r.tracked.HasMasterHook = true })
	for _, mode := range []string{"", r.state.Instances[0].VRRP} {
		r.state.Instances[0].VRRP = mode
		r.turn(true, false, true)
	}
	if !r.last().st.Entitled {
		t.Error("the node has served without VRRP, and may not become master with it")
	}
}

func TestMemberReportsThatItHearsNoMaster(t *testing.T) {
	const now = 10 * time.Second
	heard := func(ago time.Duration) vrrpnet.Speaker {
		return vrrpnet.Speaker{Interval: time.Second, HeardAt: now - ago}
	}
	for name, tt := range map[string]struct {
		st          vrrpnet.Status
		silentUntil time.Duration
		want        Member
	}{
		"a master":           {vrrpnet.Status{State: vrrpcompat.Master, Willing: true}, 0, Member{Master: true}},
		"without a socket":   {vrrpnet.Status{}, 0, Member{}},
		"it follows a peer":  {vrrpnet.Status{State: vrrpcompat.Backup, Other: new(heard(0)), Willing: true}, 0, Member{}},
		"it preempts a peer": {vrrpnet.Status{State: vrrpcompat.Backup, LastHeard: heard(time.Second)}, 0, Member{}},
		"it still listens":   {vrrpnet.Status{State: vrrpcompat.Backup}, 0, Member{NoMaster: true}},
		"in its delay":       {vrrpnet.Status{State: vrrpcompat.Backup, Willing: true}, 2 * now, Member{NoMaster: true, Delayed: true, Waits: true}},
		"after its delay":    {vrrpnet.Status{State: vrrpcompat.Backup, Willing: true, LastHeard: heard(4 * time.Second)}, now, Member{NoMaster: true, Due: true}},
	} {
		p := virtualRouter{silentUntil: tt.silentUntil}
		if got := p.asMember(now, tt.st); got != tt.want {
			t.Errorf("%s: asMember = %+v, want %+v", name, got, tt.want)
		}
	}
}
