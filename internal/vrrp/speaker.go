package vrrp

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"reflect"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// speakerSettings configure a virtual router, apart from its priority. The router is replaced only
// when they change.
type speakerSettings struct {
	net     vrrpnet.Options
	expect  vrrpcompat.Expect
	machine vrrpcompat.MachineConfig
}

// settingsOf returns an instance's VRRP settings, without its priority and addresses.
func settingsOf(in *config.Instance) speakerSettings {
	v := in.VRRP
	version := vrrpcompat.Version(v.Version)
	s := speakerSettings{
		net: vrrpnet.Options{
			Interface: in.Interface, VRF: v.VRF, IPv6: v.IPv6, VRID: uint8(in.VirtualRouterID),
			Group: v.Group, Source: v.Source, TTL: v.TTL, IgnoreCarrier: in.DontTrackPrimary,
		},
		expect: vrrpcompat.Expect{
			Version: version, VRID: uint8(in.VirtualRouterID), IPv6: v.IPv6,
			AddressOwner: in.Priority == vrrpcompat.PriorityOwner && v.OwnerIgnoreAdverts,
			Interval:     in.AdvertInt, Group: v.Group, CheckUnicastSource: v.CheckSource,
			Addresses: vrrpcompat.AddressList{Skip: v.SkipCheckAddresses},
		},
		machine: vrrpcompat.MachineConfig{
			Version: version, Interval: in.AdvertInt, NoPreempt: in.NoPreempt, PreemptDelay: in.PreemptDelay, Accept: true,
			DownTimerAdverts: v.DownTimerAdverts, LowerPrioNoAdvert: v.LowerPrioNoAdvert, HigherPrioSendAdvert: v.HigherPrioSendAdvert,
			Hybrid: v.Mode == config.VRRPHybrid,
		},
	}
	if v.TTL == 0 {
		s.net.TTL = vrrpnet.SystemTTL
	}
	if v.Password != "" {
		s.expect.AuthType, s.expect.Auth = vrrpcompat.AuthPass, vrrpcompat.Password(v.Password)
	}
	if v.HMAC != nil {
		s.expect.HMAC = hmacOf(v.HMAC)
	}
	if v.PlainChecksum {
		s.expect.Checksum = vrrpcompat.ChecksumPlain
	}
	for _, p := range v.Peers {
		s.expect.Peers = append(s.expect.Peers, vrrpcompat.Peer{Address: p.Addr, MinTTL: max(p.MinTTL, 0), MaxTTL: max(p.MaxTTL, 0)})
	}
	if in.VMAC != nil {
		s.net.VMAC = &vrrpnet.VMAC{Name: in.VMAC.Name, Prefix: in.VMAC.Prefix, Address: in.VMAC.Address, TransmitBase: v.VMACBase}
	}
	return s
}

// ExpectOf returns the advertisements that an instance's virtual router accepts with the addresses of its file.
func ExpectOf(in *config.Instance) vrrpcompat.Expect {
	e := settingsOf(in).expect
	for _, a := range in.Addresses {
		if !a.Excluded {
			e.Addresses.Addresses = append(e.Addresses.Addresses, a.Prefix.Addr())
		}
	}
	return e
}

func hmacOf(h *config.HMAC) vrrpcompat.HMAC {
	modes := map[config.HMACMode]vrrpcompat.HMACMode{
		config.HMACEnforce: vrrpcompat.HMACEnforce, config.HMACPermissive: vrrpcompat.HMACPermissive, config.HMACReceiveOnly: vrrpcompat.HMACReceiveOnly,
	}
	out := vrrpcompat.HMAC{Active: uint8(h.Active), Mode: modes[h.Mode], Window: h.Window}
	for _, k := range h.Keys {
		out.Keys = append(out.Keys, vrrpcompat.Key{ID: uint8(k.ID), Secret: k.Secret})
	}
	return out
}

// config is that of the virtual router.
func (s speakerSettings) config(addrs []netip.Addr, priority uint8, sink vrrpnet.Sink, log *slog.Logger) vrrpnet.Config {
	s.expect.Addresses.Addresses = addrs
	s.machine.Priority = priority
	return vrrpnet.Config{Options: s.net, Machine: s.machine, Expect: s.expect, Sink: sink, Log: log}
}

// sameRouter reports whether both settings describe the same virtual router to its peers, even if
// other settings differ. It decides as keepalived does on a reload.
func (s speakerSettings) sameRouter(o speakerSettings) bool {
	a, b := s.net, o.net
	unicast := len(s.expect.Peers) > 0
	return a.VRID == b.VRID && a.IPv6 == b.IPv6 && a.Interface == b.Interface &&
		unicast == (len(o.expect.Peers) > 0) && (unicast || a.Group == b.Group) && reflect.DeepEqual(a.VMAC, b.VMAC)
}

// downGrace is how long a new virtual router may be without a socket before that is a fault.
const downGrace = time.Second

// cannotSpeak reports whether a router of some age has a fault. One that still waits for its turn has none.
func cannotSpeak(st vrrpnet.Status, age time.Duration) bool {
	return st.Down != nil && !errors.Is(st.Down, vrrpnet.ErrNotStarted) && age > downGrace
}

// A speaker is a virtual router on the wire: a vrrpnet.Router.
type speaker interface {
	Run(context.Context) error
	BecomeOwner(fellow bool)
	LeaveOwner(handedOver bool)
	ResetPreemptDelay()
	SetPriority(uint8)
	SetMembers([]netip.Addr)
	SetAddresses([]netip.Addr) error
	Reconfigure(vrrpnet.Config) error
	Status() vrrpnet.Status
	Changed() <-chan struct{}
}
