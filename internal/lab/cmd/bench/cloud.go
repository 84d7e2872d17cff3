package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// providerDelay is how long the provider takes for a move. The client watches each event for cloudWatch.
const providerDelay, cloudWatch = 5 * time.Second, 10 * time.Second

// keepalivedInCloud notices a dead master after 2 s, as "--cloud" does.
var keepalivedInCloud = byKeepalived{660 * time.Millisecond, `script "/usr/bin/pgrep -x haproxy"
    interval 1`}

// A cloudEvent is one thing that happens to the machine to which a slow provider delivers.
type cloudEvent struct {
	Event      string      `json:"event"`
	Raftvip    cloudTrials `json:"raftvip"`
	Keepalived cloudTrials `json:"keepalived"`

	api      e2e.APIState
	onlyOurs bool
	do       func(ctx context.Context, m *netlab.Machine, daemon string) error
}

type cloudTrials struct {
	Gaps  []time.Duration `json:"gaps_ns"`
	Moves int             `json:"moves"`
}

type cloudResults []*cloudEvent

func cloudEvents() cloudResults {
	typed := func(line string) func(context.Context, *netlab.Machine, string) error {
		return func(ctx context.Context, m *netlab.Machine, daemon string) error {
			_, err := m.Must(ctx, strings.ReplaceAll(line, "DAEMON", daemon))
			return err
		}
	}
	restart := typed("systemctl restart DAEMON")
	pause := func(_ context.Context, m *netlab.Machine, _ string) error { return m.Pause(500 * time.Millisecond) }
	return cloudResults{
		{Event: "HAProxy is restarted", do: typed("systemctl restart haproxy")},
		{Event: "HAProxy is stopped", do: typed("systemctl stop haproxy")},
		{Event: "the daemon is restarted", do: restart},
		{Event: "`transfer`", do: typed("raftvip transfer"), onlyOurs: true},
		{Event: "`drain`", do: typed("raftvip drain && raftvip undrain"), onlyOurs: true},
		{Event: "the machine pauses for 0.5 s", do: pause},
		{Event: "the API fails, and the daemon is restarted", do: restart, api: e2e.APIFails},
		{Event: "the API hangs, and the daemon is restarted", do: restart, api: e2e.APIHangs},
		{Event: "the API hangs, and the machine pauses", do: pause, api: e2e.APIHangs},
		{Event: "power loss", do: func(_ context.Context, m *netlab.Machine, _ string) error { return m.LosePower() }},
	}
}

// cloudSteps give each trial new machines, because its last event ends one.
func (b *bench) cloudSteps() (steps []step) {
	b.rep.Cloud = cloudEvents()
	for range max(1, b.n/10) {
		for _, daemon := range []string{"raftvip", "keepalived"} {
			if theirs := daemon == "keepalived"; !theirs || len(b.adverts) > 0 {
				steps = append(steps, step{
					section: "cloud", name: daemon + " behind a slow provider", theirs: theirs, takes: time.Duration(len(b.rep.Cloud)) * (cloudWatch + providerDelay),
					run: func(ctx context.Context) error {
						return b.behindProvider(ctx, daemon, providerDelay, func(s cloudSite) error { return b.inCloud(ctx, s) })
					},
				})
			}
		}
	}
	return steps
}

// A cloudSite is two machines with HAProxy and one of the daemons.
type cloudSite struct {
	*e2e.Cloud
	machines []*netlab.Machine
	daemon   string
}

// behindProvider boots two machines, whose provider takes that long for a move.
func (b *bench) behindProvider(ctx context.Context, daemon string, delay time.Duration, run func(cloudSite) error) (err error) {
	lab, err := netlab.New(ctx, netlab.Options{Nodes: 2})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()
	s := cloudSite{daemon: daemon}
	if s.Cloud, err = e2e.StartCloud(ctx, lab, e2e.CloudOptions{Provider: "aws", VIP: serviceVIP, Delay: delay, Bits: 24}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if s.machines, err = e2e.Boot(ctx, lab, b.binary, "deploy/raftvip.service"); err != nil {
		return err
	}
	return run(s)
}

func (b *bench) inCloud(ctx context.Context, s cloudSite) (err error) {
	if s.daemon == "raftvip" {
		err = s.startRaftvip(ctx, b.binary)
	} else {
		err = s.startKeepalived(ctx, keepalivedInCloud)
	}
	for _, e := range b.rep.Cloud {
		if err == nil && (s.daemon == "raftvip" || !e.onlyOurs) {
			b.plan.note("%s: %s", s.daemon, e.Event)
			err = s.try(ctx, e)
		}
		b.plan.advance(cloudWatch + providerDelay)
	}
	return err
}

func (s cloudSite) startRaftvip(ctx context.Context, binary string) error {
	err := e2e.BuildDriver(ctx, binary, "raftvip-cloud")
	for _, m := range s.machines {
		err = errors.Join(err, s.Equip(m, binary), e2e.StartHAProxy(ctx, m))
	}
	if err != nil {
		return err
	}
	return s.found(ctx, "--cloud aws --service haproxy --vip "+s.VIP.String())
}

// found makes a pair, with further flags for init.
func (s cloudSite) found(ctx context.Context, flags string) error {
	printed, err := s.machines[0].Must(ctx, "raftvip init --now "+flags)
	if err != nil {
		return err
	}
	ticket, err := e2e.TicketFrom(printed)
	if err == nil {
		_, err = s.machines[1].Must(ctx, "raftvip join lb1 --now --token "+ticket.Token)
	}
	return err
}

const takeHook = "/usr/local/bin/take"

// startKeepalived gives both machines the address on lo, and a hook that calls the API.
func (s cloudSite) startKeepalived(ctx context.Context, k byKeepalived) error {
	for i, m := range s.machines {
		file := k.file(s.machines, i, "notify_master "+takeHook)
		err := errors.Join(e2e.StartHAProxy(ctx, m), m.WriteFile(takeHook, s.Hook(m.Host), 0o755), m.WriteFile("/etc/keepalived/keepalived.conf", file, 0o644))
		if err == nil {
			_, err = m.Must(ctx, fmt.Sprintf("ip address add %v dev lo && systemctl restart keepalived", s.VIP))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// settled repairs the site, and returns the holder when it is also the owner.
func (s cloudSite) settled(ctx context.Context) (holder *netlab.Machine, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	s.SetAPI(e2e.APIWorks)
	for _, m := range s.machines {
		if _, err := m.Must(ctx, "systemctl start haproxy"); err != nil {
			return nil, err
		}
	}
	ready := "sleep 1; raftvip status --check"
	if s.daemon == "keepalived" {
		ready = fmt.Sprintf("sleep 1; test $(hostname) = lb1 && ip address show eth0 | grep -q %v", s.VIP)
	}
	err := netlab.WaitFor(ctx, "a healthy pair", func() error {
		i := slices.IndexFunc(s.machines, func(m *netlab.Machine) bool { return m.Host == s.Holder() })
		if i < 0 {
			return errors.New("the provider delivers nowhere")
		}
		holder = s.machines[i]
		if _, err := holder.Must(ctx, ready); err != nil || s.Fake.Holders()[s.VIP.String()] == holder.Host.Name() {
			return err
		}
		return errors.New("the provider moves the address")
	})
	return holder, err
}

func (s cloudSite) try(ctx context.Context, e *cloudEvent) error {
	holder, err := s.settled(ctx)
	if err != nil {
		return err
	}
	s.SetAPI(e.api)
	trials, before := &e.Raftvip, s.Moves()
	if s.daemon == "keepalived" {
		trials = &e.Keepalived
	}
	got, err := requestDuring(s.Router, s.VIP, 5*time.Millisecond, func() error {
		return errors.Join(e.do(ctx, holder, s.daemon), wait.Sleep(ctx, cloudWatch))
	})
	trials.Gaps, trials.Moves = append(trials.Gaps, got.Gap), trials.Moves+s.Moves()-before
	return err
}

func (t cloudTrials) cells() []string {
	if len(t.Gaps) == 0 {
		return []string{"-", "-"}
	}
	return []string{pair(trial.Summarize(t.Gaps)), fmt.Sprint(t.Moves)}
}

func (events cloudResults) write(out io.Writer) {
	if len(events) > 0 {
		fmt.Fprint(out, "## A slow cloud\n\n")
		events.table().write(out)
	}
}

func (events cloudResults) table() *grid {
	t := table("on the holder", "trials", "`--cloud`", "moves", "keepalived", "moves")
	for _, e := range events {
		if trials := len(e.Raftvip.Gaps); trials > 0 {
			t.add(slices.Concat([]string{e.Event, fmt.Sprint(trials)}, e.Raftvip.cells(), e.Keepalived.cells())...)
		}
	}
	return t
}
