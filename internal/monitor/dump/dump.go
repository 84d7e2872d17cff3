// Package dump writes a node's state in the format of keepalived's dump files, which exporters and
// scripts read: /tmp/keepalived.data, .stats and .json (keepalived(8), SIGUSR1).
package dump

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// Default paths, which are keepalived's.
const (
	DataFile  = "/tmp/keepalived.data"
	StatsFile = "/tmp/keepalived.stats"
	JSONFile  = "/tmp/keepalived.json"
)

// An Instance is an instance on this node. VRRP is nil if it does not speak VRRP.
type Instance struct {
	File       *config.Instance
	Transition hook.Transition
	VRRP       *api.VirtualRouter
}

// states maps states to keepalived's numbers.
var states = map[hook.State]int{hook.Unknown: 0, hook.Backup: 1, hook.Master: 2, hook.Fault: 3}

// data has keepalived's keys. Keys without an equivalent in raftvip have keepalived's defaults.
type data struct {
	Name                 string   `json:"iname"`
	DontTrackPrimary     int      `json:"dont_track_primary"`
	SkipCheckAddresses   int      `json:"skip_check_adv_addr"`
	Strict               int      `json:"strict_mode"`
	VMAC                 string   `json:"vmac_ifname"`
	Interface            string   `json:"ifp_ifname"`
	MasterPriority       int      `json:"master_priority"`
	LastTransition       float64  `json:"last_transition"`
	GARPDelay            int      `json:"garp_delay"`
	GARPRefresh          int      `json:"garp_refresh"`
	GARPRepeat           int      `json:"garp_rep"`
	GARPRefreshRepeat    int      `json:"garp_refresh_rep"`
	GARPLowerDelay       int      `json:"garp_lower_prio_delay"`
	GARPLowerRepeat      int      `json:"garp_lower_prio_rep"`
	LowerPrioNoAdvert    int      `json:"lower_prio_no_advert"`
	HigherPrioSendAdvert int      `json:"higher_prio_send_advert"`
	VRID                 int      `json:"vrid"`
	BasePriority         int      `json:"base_priority"`
	EffectivePriority    int      `json:"effective_priority"`
	AddressesSet         bool     `json:"vipset"`
	PromoteSecondaries   bool     `json:"promote_secondaries"`
	AdvertInt            float64  `json:"adver_int"`
	MasterAdvertInt      float64  `json:"master_adver_int"`
	Accept               int      `json:"accept"`
	NoPreempt            bool     `json:"nopreempt"`
	PreemptDelay         float64  `json:"preempt_delay"`
	State                int      `json:"state"`
	WantState            int      `json:"wantstate"`
	Version              int      `json:"version"`
	Mail                 bool     `json:"smtp_alert"`
	NotifyDeleted        bool     `json:"notify_deleted"`
	Addresses            []string `json:"vips"`
	Excluded             []string `json:"evips"`
	Routes               []string `json:"vroutes,omitempty"`
	Rules                []string `json:"vrules,omitempty"`
	Auth                 int      `json:"auth_type"`
}

type stats struct {
	Received       uint64 `json:"advert_rcvd"`
	Sent           uint64 `json:"advert_sent"`
	Became         uint64 `json:"become_master"`
	Left           uint64 `json:"release_master"`
	LengthErrors   uint64 `json:"packet_len_err"`
	IntervalErrors uint64 `json:"advert_interval_err"`
	TTLErrors      uint64 `json:"ip_ttl_err"`
	TypeErrors     uint64 `json:"invalid_type_rcvd"`
	ListErrors     uint64 `json:"addr_list_err"`
	AuthInvalid    uint64 `json:"invalid_authtype"`
	AuthMismatch   uint64 `json:"authtype_mismatch"`
	AuthFailures   uint64 `json:"auth_failure"`
	ZeroReceived   uint64 `json:"pri_zero_rcvd"`
	ZeroSent       uint64 `json:"pri_zero_sent"`
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (in Instance) data() data {
	f, t := in.File, in.Transition
	master := t.State == hook.Master
	d := data{
		Name: f.Name, DontTrackPrimary: number(f.DontTrackPrimary), Interface: f.Interface,
		GARPDelay: int(f.GARP.MasterDelay.Seconds()), GARPRefresh: int(f.GARP.MasterRefresh.Seconds()), GARPRepeat: f.GARP.MasterRepeat, GARPRefreshRepeat: f.GARP.MasterRefreshRepeat,
		GARPLowerDelay: int(f.GARP.MasterDelay.Seconds()), GARPLowerRepeat: f.GARP.MasterRepeat,
		VRID: f.VirtualRouterID, BasePriority: f.Priority, EffectivePriority: cmp.Or(t.Priority, f.Priority), AddressesSet: master,
		AdvertInt: f.AdvertInt.Seconds(), MasterAdvertInt: f.AdvertInt.Seconds(), Accept: number(!f.NoAccept || f.Priority == 255), NoPreempt: f.NoPreempt, PreemptDelay: f.PreemptDelay.Seconds(),
		State: in.State(), WantState: 1 + number(f.InitialState == "MASTER" || master), Version: 2, Mail: f.Hooks.Mail, NotifyDeleted: f.Hooks.Deleted != nil,
		Addresses: []string{}, Excluded: []string{},
	}
	if !t.Since.IsZero() {
		d.LastTransition = float64(t.Since.UnixMicro()) / 1e6
	}
	for _, a := range f.Addresses {
		text := addressText(a, f.Interface, master)
		if a.Excluded {
			d.Excluded = append(d.Excluded, text)
		} else {
			d.Addresses = append(d.Addresses, text)
		}
	}
	for _, r := range f.Routes {
		d.Routes = append(d.Routes, r.Text)
	}
	for _, r := range f.Rules {
		d.Rules = append(d.Rules, r.Text)
	}
	if v := f.VRRP; v != nil {
		d.Version, d.SkipCheckAddresses, d.Strict, d.Auth = v.Version, number(v.SkipCheckAddresses), number(v.Strict), number(v.Password != "")
		d.GARPLowerDelay, d.GARPLowerRepeat = int(v.LowerPrio.Delay.Seconds()), v.LowerPrio.Repeat
		d.LowerPrioNoAdvert, d.HigherPrioSendAdvert = number(v.LowerPrioNoAdvert), number(v.HigherPrioSendAdvert)
	}
	if f.VMAC != nil && t.Link != f.Interface {
		d.VMAC = t.Link
	}
	if v := in.VRRP; v != nil {
		d.VMAC, d.Interface = v.VMAC, cmp.Or(v.Interface, d.Interface)
		if v.Master != nil {
			d.MasterPriority, d.MasterAdvertInt = v.Master.Priority, v.Master.AdvertInt
		}
	}
	return d
}

// State returns keepalived's number for the state of the instance.
func (in Instance) State() int { return states[in.Transition.State] }

func addressText(a config.Address, link string, set bool) string {
	text := fmt.Sprintf("%s dev %s scope %s", a.Short(), cmp.Or(a.Dev, link), cmp.Or(a.Scope, "global"))
	if a.Label != "" {
		text += " label " + a.Label
	}
	if options := a.Options.String(); options != "" {
		text += " " + options
	}
	if set {
		text += " set"
	}
	return text
}

func (in Instance) stats() stats {
	s := stats{Became: in.Transition.Became, Left: in.Transition.Left}
	if v := in.VRRP; v != nil {
		s.Received, s.Sent = v.Received, v.Sent
		for _, reason := range vrrpcompat.Drops() {
			switch n := v.Dropped[reason.String()]; reason {
			case vrrpcompat.DropLength:
				s.LengthErrors += n
			case vrrpcompat.DropInterval:
				s.IntervalErrors += n
			case vrrpcompat.DropTTL, vrrpcompat.DropPeerTTL:
				s.TTLErrors += n
			case vrrpcompat.DropType:
				s.TypeErrors += n
			case vrrpcompat.DropAddressList:
				s.ListErrors += n
			case vrrpcompat.DropAuthType, vrrpcompat.DropAuthData, vrrpcompat.DropUnsigned, vrrpcompat.DropHMAC:
				s.AuthFailures += n
			}
		}
	}
	return s
}

// JSON returns the content of keepalived.json. Version 1 is an array, and version 2 an object that
// contains it (keepalived.conf(5), json_version).
func JSON(instances []Instance, version int) ([]byte, error) {
	type entry struct {
		Data  data  `json:"data"`
		Stats stats `json:"stats"`
	}
	all := []entry{}
	for _, in := range instances {
		all = append(all, entry{in.data(), in.stats()})
	}
	if version == 2 {
		return json.Marshal(map[string]any{"vrrp": all})
	}
	return json.Marshal(all)
}

// Data returns the content of keepalived.data.
func Data(routerID string, instances []Instance) []byte {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("------< Global definitions >------\n Router ID = %s\n------< VRRP Topology >------", routerID)
	for _, in := range instances {
		d := in.data()
		state := cmp.Or(string(in.Transition.State), "INIT")
		line(" VRRP Instance = %s\n   VRRP Version = %d", d.Name, d.Version)
		if in.File.SyncGroup != "" {
			line("   Sync group = %s", in.File.SyncGroup)
		}
		line("   State = %s\n   Wantstate = %s", state, [...]string{"INIT", "BACKUP", "MASTER"}[d.WantState])
		if t := in.Transition.Since; !t.IsZero() {
			line("   Last transition = %.6f (%s)", d.LastTransition, t.Format(time.ANSIC))
		}
		line("   Interface = %s\n   Virtual Router ID = %d\n   Priority = %d\n   Effective priority = %d", d.Interface, d.VRID, d.BasePriority, d.EffectivePriority)
		line("   Advert interval = %g sec\n   Accept = %s\n   Preempt = %s", d.AdvertInt, []string{"disabled", "enabled"}[d.Accept], map[bool]string{true: "disabled", false: "enabled"}[d.NoPreempt])
		line("   Virtual IP (%d):", len(d.Addresses))
		for _, a := range d.Addresses {
			line("     %s", a)
		}
		for _, list := range []struct {
			title string
			of    []string
		}{{"Virtual IP Excluded", d.Excluded}, {"Virtual Routes", d.Routes}, {"Virtual Rules", d.Rules}} {
			if len(list.of) > 0 {
				line("   %s :", list.title)
			}
			for _, text := range list.of {
				line("     %s", text)
			}
		}
	}
	return []byte(b.String())
}

// Stats returns the content of keepalived.stats.
func Stats(instances []Instance) []byte {
	var b strings.Builder
	for _, in := range instances {
		s := in.stats()
		fmt.Fprintf(&b, "VRRP Instance: %s\n  Advertisements:\n    Received: %d\n    Sent: %d\n  Became master: %d\n  Released master: %d\n", in.File.Name, s.Received, s.Sent, s.Became, s.Left)
		fmt.Fprintf(&b, "  Packet Errors:\n    Length: %d\n    TTL: %d\n    Invalid Type: %d\n    Advertisement Interval: %d\n    Address List: %d\n", s.LengthErrors, s.TTLErrors, s.TypeErrors, s.IntervalErrors, s.ListErrors)
		fmt.Fprintf(&b, "  Authentication Errors:\n    Invalid Type: %d\n    Type Mismatch: %d\n    Failure: %d\n  Priority Zero:\n    Received: %d\n    Sent: %d\n", s.AuthInvalid, s.AuthMismatch, s.AuthFailures, s.ZeroReceived, s.ZeroSent)
	}
	return []byte(b.String())
}

// Write replaces a file as a whole. In a directory that all may write to, such as /tmp, a
// link that somebody has put there is replaced and not followed.
func Write(path string, content []byte) error {
	if err := atomicfile.Write(path, content, 0o600); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
