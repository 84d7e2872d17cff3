package vrrp

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// fakeRouter is a speaker that notes what else it is told.
type fakeRouter struct {
	fakeSpeaker
	off bool
}

func (f *fakeRouter) Startup() { f.off = false }
func (f *fakeRouter) Shutdown() {
	if !f.off {
		f.say("shut down")
	}
	f.off = true
	f.become(vrrpcompat.Initialize)
}

func (f *fakeRouter) Reconfigure(c vrrpnet.Config) error {
	f.say(fmt.Sprintf("every %s", c.Machine.Interval))
	return nil
}

// plainRig are the instances of a file with fakes around them.
type plainRig struct {
	*Plain
	t       *testing.T
	routers []*fakeRouter
	conf    *config.Config
	reports check.Report
}

func newPlainRig(t *testing.T, file string) *plainRig {
	r := &plainRig{t: t}
	r.Plain = &Plain{
		log: slog.New(slog.DiscardHandler), woken: make(chan struct{}, 1), routerChanged: func() { r.Notify() }, addressChanged: func() {},
		config: func() *config.Config { return r.conf }, report: func() check.Report { return r.reports },
		claimed: func(*config.Instance) string { return "" }, now: func() time.Duration { return 0 },
		place: func(in state.Instance, _ map[string]string) (addrs []vip.Address, _ []string) {
			for _, a := range in.Addresses {
				addrs = append(addrs, vip.Address{Prefix: a.Prefix, Link: "eth0"})
			}
			return addrs, nil
		},
		hold: func(*vip.Gate) gates.Holding { return &fakeHolding{} },
		newSpeaker: func(c vrrpnet.Config) (router, error) {
			f := &fakeRouter{fakeSpeaker: fakeSpeaker{sink: c.Sink, st: vrrpnet.Status{Source: netip.MustParseAddr("10.0.0.9")}}}
			r.routers = append(r.routers, f)
			return f, nil
		},
	}
	r.file(file)
	return r
}

// file reads instances, such as "A 1 priority 90" with name, virtual_router_id and a keyword.
func (r *plainRig) file(lines string) {
	r.t.Helper()
	var text strings.Builder
	var group []string
	for line := range strings.SplitSeq(lines, "\n") {
		words := strings.SplitN(line, " ", 3)
		if words[0] == "group" {
			group = append(group, "vrrp_sync_group G {\ngroup { "+strings.Join(words[1:], " ")+" }\n}\n")
			continue
		}
		words = append(words, "")
		fmt.Fprintf(&text, "vrrp_instance %s {\nvrrp only\nversion 2\ninterface eth0\nvirtual_router_id %s\n%s\nvirtual_ipaddress { 10.0.0.%s }\n}\n",
			words[0], words[1], words[2], words[1])
	}
	c, diags := config.LoadBytes("f", []byte(text.String()+strings.Join(group, "")), config.Options{HostName: "h"})
	if c == nil {
		r.t.Fatal(diags)
	}
	r.conf, r.reports = c, check.Report{}
	for _, in := range c.Instances {
		r.reports.Instances = append(r.reports.Instances, check.InstanceReport{Name: in.Name, Ready: true, Effective: in.Priority})
	}
	r.iterate()
}

// states are the instances' names with their states, those that have addresses up in capitals.
func (r *plainRig) states() string {
	var out []string
	for _, v := range r.Status(nil) {
		name := v.Instance
		if !v.Up {
			name = strings.ToLower(name)
		}
		out = append(out, name+" "+v.State)
	}
	return strings.Join(out, ", ")
}

func (r *plainRig) want(what, want string) {
	r.t.Helper()
	r.iterate()
	if got := r.states(); got != want {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// TestVRRPOnlyMasterSurvivesAReload: a master goes on as long as it is the same virtual router, whatever its name.
func TestVRRPOnlyMasterSurvivesAReload(t *testing.T) {
	r := newPlainRig(t, "A 1\nB 2")
	for _, f := range r.routers {
		f.become(vrrpcompat.Master)
		f.take()
	}
	r.want("at first", "A master, B master")
	r.file("A 1 advert_int 3\nB 2")
	r.want("another interval", "A master, B master")
	if a, b := r.routers[0].take(), r.routers[1].take(); a != "every 3s" || b != "" {
		t.Errorf("told %q and %q", a, b)
	}
	r.file("C 1\nA 2")
	r.want("other names", "C master, A master")
	if len(r.routers) != 2 {
		t.Errorf("%d routers were made", len(r.routers))
	}
	r.file("C 3\nA 2")
	r.want("another virtual_router_id", "c backup, A master")
	r.file("A 2")
	r.want("one less", "A master")
	r.file("A 2\nD 4")
	r.want("and a new one", "d backup, A master")
	if len(r.Plain.routers) != 2 {
		t.Errorf("what has ended is not used again: %d", len(r.Plain.routers))
	}
}

// TestVRRPOnlySyncGroupMovesTogether: all are master or none, and a fault of one is a fault of all.
func TestVRRPOnlySyncGroupMovesTogether(t *testing.T) {
	r := newPlainRig(t, "A 1\nB 2\nC 3\ngroup A B")
	a, b := r.routers[0], r.routers[1]
	a.st.Willing = true
	r.want("one is willing", "a backup, b backup, c backup")
	if a.st.Entitled || b.st.Entitled {
		t.Error("entitled though the other one would not be master")
	}
	b.st.Willing = true
	r.iterate()
	if !a.st.Entitled || !b.st.Entitled {
		t.Error("not entitled though both would be master")
	}
	a.become(vrrpcompat.Master)
	b.become(vrrpcompat.Master)
	r.want("both", "A master, B master, c backup")
	b.st.Willing = false
	b.become(vrrpcompat.Backup) // it has heard a better one
	r.iterate()
	if a.st.Entitled {
		t.Error("A may go on without B")
	}
	a.st.Willing, b.st.Willing = true, true
	r.reports.Instances[1].Faults = []string{"script chk failed"}
	r.want("a fault of B", "a fault, b fault, c backup")
	if why := r.Status(nil)[0].Why; why != "vrrp_sync_group G: instance B: script chk failed" {
		t.Errorf("why: %q", why)
	}
	r.reports.Instances[1].Faults = nil
	r.want("it has passed", "a backup, b backup, c backup")
}
