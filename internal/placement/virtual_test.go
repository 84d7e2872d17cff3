package placement

import (
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip"
)

// oneLink has eth0 with 10.0.0.11/24.
type oneLink struct{}

func (oneLink) Links() ([]vip.Link, error) {
	return []vip.Link{{Index: 2, Name: "eth0", Up: true, Running: true, Addresses: []vip.KernelAddress{{
		Prefix: netip.MustParsePrefix("10.0.0.11/24"), Subnet: netip.MustParsePrefix("10.0.0.0/24"),
	}}}}, nil
}

// makes is a VirtualMACs that notes what is wanted.
type makes struct {
	want map[VirtualMAC][]string
	made map[VirtualMAC]Made
}

func (m *makes) Follow(_ uint32, want map[VirtualMAC][]string, _ bool) { m.want = want }
func (m *makes) Made() map[VirtualMAC]Made                             { return m.made }

func read(t *testing.T, text string) *config.Config {
	t.Helper()
	c, diags := config.LoadBytes("x", []byte(text), config.Options{HostName: "h"})
	if c == nil {
		t.Fatal(diags)
	}
	return c
}

// An address goes where its virtual MAC address is: it waits for the interface, unless it
// answers without it already, and does without where there can be none.
func TestAddressResolvesToItsVirtualMACInterface(t *testing.T) {
	const file = "global_defs {\nvmac_prefix v\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 51\n%virtual_ipaddress { 10.0.0.50/24 }\n}"
	with := read(t, strings.Replace(file, "%", "use_vmac\n", 1))
	conf, virtual := read(t, strings.Replace(file, "%", "", 1)), &makes{}
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	placements := func() *Resolver {
		return New(Config{
			Log: log, File: func() *config.Config { return conf }, Links: NewLinks(oneLink{}, log), Virtual: virtual,
			VMACs: func() map[string]string { return nil }, Unguarded: func(string) string { return "" },
		})
	}
	key := VirtualMAC{"eth0", "00:00:5e:00:01:33"}
	p := placements()
	expect := func(step, link, base string) {
		t.Helper()
		addrs, _, faults, _ := p.Addresses("default", 0, &state.State{Instances: []state.Instance{InstanceOf(conf.Instances[0])}}, nil, nil)
		if len(addrs) != 1 || len(faults) > 0 || addrs[0].Link != link || addrs[0].Base != base || addrs[0].OnDemand != (base != "") {
			t.Errorf("%s: %+v, faults %v; want it on %q over %q", step, addrs, faults, link, base)
		}
	}
	expect("without", "eth0", "")
	if len(virtual.want) > 0 {
		t.Errorf("wanted without use_vmac: %v", virtual.want)
	}
	conf = with
	expect("it answers already", "eth0", "")
	if names := virtual.want[key]; len(virtual.want) != 1 || len(names) == 0 || names[0] != "v.51" {
		t.Errorf("wanted: %v", virtual.want)
	}
	virtual.made = map[VirtualMAC]Made{key: {Name: "v1.51"}}
	expect("made", "v1.51", "eth0")
	virtual.made = map[VirtualMAC]Made{key: {Err: "taken"}}
	expect("cannot be made", "eth0", "")
	if w := p.Warnings(); len(w) != 1 || !strings.Contains(w[0], "taken") {
		t.Errorf("warnings: %q", w)
	}
	virtual.made, p = nil, placements()
	expect("after a start", "eth0/00:00:5e:00:01:33", "eth0")
	p.Drop("default")
	if len(virtual.want) > 0 {
		t.Errorf("wanted by a group that is no more: %v", virtual.want)
	}
}

// The names are keepalived's, or those of the file.
func TestVirtualMACNames(t *testing.T) {
	for lines, want := range map[string]map[VirtualMAC]string{
		"use_vmac\nvirtual_ipaddress { 10.0.0.50/24 }":                     {{"eth0", "00:00:5e:00:01:33"}: "vrrp.51"},
		"use_vmac mine 02:00:00:00:01\nvirtual_ipaddress { 10.0.0.50/24 }": {{"eth0", "02:00:00:00:01:33"}: "mine"},
		"use_vmac\nvirtual_ipaddress { 2001:db8::1/64 dev eth0 }":          {{"eth0", "00:00:5e:00:02:33"}: "vrrp.51"},
		"use_vmac\nvirtual_ipaddress { 10.0.0.50/24 dev eth1 }":            {},
		"use_vmac_addr\nvirtual_ipaddress { 10.0.0.50/24 dev eth1 }":       {{"eth1", "00:00:5e:00:01:33"}: "a.51"},
		"virtual_ipaddress {\n10.0.0.50/24\n10.0.0.51/24 use_vmac x\n}":    {{"eth0", "00:00:5e:00:01:33"}: "x"},
	} {
		c := read(t, "global_defs {\nvmac_addr_prefix a\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 51\n"+lines+"\n}")
		instances := []state.Instance{InstanceOf(c.Instances[0])}
		links := []vip.Link{{Name: "eth0", Up: true}, {Name: "eth1", Up: true}}
		for _, inCluster := range []string{"V", "renamed"} {
			instances[0].Name = inCluster
			got := make(map[VirtualMAC]string)
			for key, names := range virtualOf(Resolve(instances, c, links, nil), instances, c) {
				got[key] = names[0]
			}
			if !maps.Equal(got, want) {
				t.Errorf("%q as %s: got %v, want %v", lines, inCluster, got, want)
			}
		}
	}
}

// garp_extra_if is a refresh of what has a virtual MAC address, or of all, if it is the shorter one.
func TestGarpExtraIfShortensTheRefresh(t *testing.T) {
	for lines, want := range map[string][2]time.Duration{ // without and with a virtual MAC address
		"":                      {time.Minute, time.Minute},
		"garp_extra_if 9":       {time.Minute, 9 * time.Second},
		"vmac_garp_intvl all 9": {9 * time.Second, 9 * time.Second},
		"garp_extra_if all 90":  {time.Minute, time.Minute},
		"garp_extra_if all 90\ngarp_master_refresh 0": {90 * time.Second, 90 * time.Second},
	} {
		c := read(t, "vrrp_instance V {\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress { 10.0.0.50/24 }\n"+lines+"\n}")
		g := InstanceOf(c.Instances[0]).GARP
		if got := [2]time.Duration{ScheduleOf(g, false).Refresh, ScheduleOf(g, true).Refresh}; got != want {
			t.Errorf("%q: %v, want %v", lines, got, want)
		}
	}
}
