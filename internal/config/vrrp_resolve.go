package config

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// resolveVRRP fills in defaults and checks what RFC 9568, RFC 3768 and keepalived
// demand of a virtual router.
func (l *loader) resolveVRRP(in *instanceBlock) {
	v := in.vrrp
	if v == nil {
		return
	}
	r := v.VRRP
	if r.LowerPrio.Repeat < 0 {
		r.LowerPrio.Repeat = in.GARP.MasterRepeat
	}
	if r.LowerPrio.Delay < 0 {
		r.LowerPrio.Delay = in.GARP.MasterDelay
	}
	l.vrrpIdentity(in, &r)
	l.vrrpVersion(in, &r)
	l.vrrpTransport(in, &r)
	l.adviseOldChecksum(in, &r)
	l.vrrpStrict(in, &r)
	l.resolveHMAC(in, &r)
	if r.Mode == VRRPHybrid {
		l.vrrpHybrid(in, &r)
	}
	in.VRRP = &r
}

// vrrpIdentity checks the settings that identify the virtual router.
func (l *loader) vrrpIdentity(in *instanceBlock, r *VRRP) {
	name := shorten(in.Name)
	if in.VirtualRouterID == 0 {
		l.errorf(in.Pos, "vrrp_instance %s: missing virtual_router_id; must be between 1 and 255 where vrrp is %s", name, r.Mode)
	}
	if in.Interface == "" && (len(r.Peers) == 0 || !r.Source.IsValid()) {
		l.errorf(in.Pos, "vrrp_instance %s: missing interface; VRRP needs one, or unicast_src_ip and unicast_peer", name)
	}
	var first *Address
	count := 0
	for i, a := range in.Addresses {
		if a.Excluded {
			continue
		}
		count++
		if first == nil {
			first = &in.Addresses[i]
			r.IPv6 = a.Prefix.Addr().Is6()
		} else if a.Prefix.Addr().Is6() != r.IPv6 {
			l.errorf(a.Pos, "virtual_ipaddress: %s: other family than %s; must be one family where vrrp is %s, with the other in virtual_ipaddress_excluded or another instance",
				a.Prefix, first.Prefix, r.Mode)
		}
	}
	if first == nil {
		// The other settings then determine the family.
		for _, a := range []netip.Addr{in.vrrp.Source, in.vrrp.Group} {
			r.IPv6 = r.IPv6 || a.Is6()
		}
		r.IPv6 = r.IPv6 || len(r.Peers) > 0 && r.Peers[0].Addr.Is6()
	}
	if count > 255 {
		l.errorf(in.Pos, "vrrp_instance %s: %d addresses in virtual_ipaddress; must be at most 255, put the others into virtual_ipaddress_excluded", name, count)
	}
}

// vrrpVersion settles the version and what depends on it.
func (l *loader) vrrpVersion(in *instanceBlock, r *VRRP) {
	if r.Version == 0 {
		r.Version = l.cfg.Global.VRRPVersion
		if r.IPv6 {
			r.Version = 3
		}
	} else if r.Version == 2 && r.IPv6 {
		l.errorf(l.pos(in, "version"), "version 2: IPv4 only; must be 3 with IPv6 addresses")
		r.Version = 3
	}
	if used := advertInterval(r.Version, in.AdvertInt); used != in.AdvertInt {
		l.warnf(cmp.Or(l.pos(in, "advert_int"), in.Pos), "advert_int %s: taken as %s, as in keepalived; VRRP version %d has %s", formatSeconds(in.AdvertInt), formatSeconds(used), r.Version,
			map[int]string{2: "whole seconds", 3: "steps of 0.01 up to 40.95 seconds"}[r.Version])
		in.AdvertInt = used
	}
	if r.Version == 3 && r.Password != "" {
		l.notef(l.pos(in, "authentication"), "authentication: ignored with VRRP version 3, as in keepalived; version 3 has none")
		r.Password = ""
	}
	if r.PlainChecksum && (r.Version == 2 || r.IPv6) {
		r.PlainChecksum = false
	}
}

// maxAdvertInt is the longest interval of version 3, which has 12 bits for centiseconds
// (RFC 9568, 5.2.7).
const maxAdvertInt = 40950 * time.Millisecond

// advertInterval returns the nearest interval that the VRRP version can encode.
func advertInterval(version int, d time.Duration) time.Duration {
	if version == 2 {
		return max(d.Round(time.Second), time.Second)
	}
	return min(max(d.Round(10*time.Millisecond), 10*time.Millisecond), maxAdvertInt)
}

// vrrpTransport settles where advertisements go.
func (l *loader) vrrpTransport(in *instanceBlock, r *VRRP) {
	v := in.vrrp
	family := map[bool]string{false: "IPv4", true: "IPv6"}[r.IPv6]
	group := map[bool]netip.Addr{false: l.defaults.group4, true: l.defaults.group6}[r.IPv6]
	r.Group = cmp.Or(r.Group, group)
	if r.Group.Is6() != r.IPv6 {
		l.errorf(l.pos(in, "mcast_dst_ip"), "mcast_dst_ip %s: must be %s like the addresses", r.Group, family)
	}
	if r.Source.IsValid() {
		if r.Source.Is6() != r.IPv6 {
			l.errorf(l.pos(in, v.sourceWord), "%s %s: must be %s like the addresses", v.sourceWord, r.Source, family)
		}
	} else if r.TrackSource {
		l.warnf(l.pos(in, "track_src_ip"), "track_src_ip: has no effect without unicast_src_ip or mcast_src_ip")
		r.TrackSource = false
	}
	r.Peers = slices.DeleteFunc(r.Peers, func(p VRRPPeer) bool {
		if p.Addr != r.Source {
			return false
		}
		l.notef(p.Pos, "unicast_peer: %s: is this node's own %s; nothing is sent to it", p.Addr, v.sourceWord)
		return true
	})
	for _, p := range r.Peers {
		switch {
		case p.Addr.Is6() != r.IPv6:
			l.errorf(p.Pos, "unicast_peer: %s: must be %s like the addresses", p.Addr, family)
		case slices.ContainsFunc(in.Addresses, func(a Address) bool { return a.Prefix.Addr() == p.Addr }):
			l.errorf(p.Pos, "unicast_peer: %s: is a virtual address; must be the address of another node", p.Addr)
		}
	}
	if len(r.Peers) > 0 {
		if pos := l.pos(in, "mcast_dst_ip"); pos != (Pos{}) {
			l.warnf(pos, "mcast_dst_ip: has no effect with unicast_peer")
			r.Group = group
		}
		return
	}
	for _, k := range []string{"unicast_src_ip", "unicast_ttl", "check_unicast_src"} {
		if pos := l.pos(in, k); pos != (Pos{}) && !r.NoPeerIsFault {
			l.warnf(pos, "%s without unicast_peer: advertisements go to the group %s, as in keepalived", k, r.Group)
		}
	}
}

// vrrpStrict applies vrrp_strict (keepalived.conf(5)). Its firewall rule is not
// applied: the addresses answer.
func (l *loader) vrrpStrict(in *instanceBlock, r *VRRP) {
	if !r.Strict {
		return
	}
	name := shorten(in.Name)
	l.notef(in.Pos, "vrrp_instance %s: vrrp_strict: its firewall rule is not applied, so the addresses accept traffic; its other rules apply", name)
	if len(r.Peers) > 0 {
		l.errorf(l.pos(in, "unicast_peer"), "unicast_peer: vrrp_strict forbids it; %s", leavingStrict(r))
	}
	if r.Password != "" {
		l.warnf(l.pos(in, "authentication"), "authentication: ignored with vrrp_strict, as in keepalived")
		r.Password = ""
	}
	if in.PreemptDelay > 0 {
		l.warnf(l.pos(in, "preempt_delay"), "preempt_delay: ignored with vrrp_strict, as in keepalived")
		in.PreemptDelay = 0
	}
	if r.DownTimerAdverts != 3 {
		l.warnf(in.Pos, "vrrp_instance %s: down_timer_adverts is 3 with vrrp_strict, as in keepalived", name)
		r.DownTimerAdverts = 3
	}
	r.LowerPrioNoAdvert, r.HigherPrioSendAdvert, r.OwnerIgnoreAdverts = true, false, true
	r.LowerPrio = LowerPrio{}
}

// leavingStrict says how to turn vrrp_strict off on one router. Its peers keep vrrp_strict meanwhile, so the
// authentication that vrrp_strict has overridden must not come into force.
func leavingStrict(r *VRRP) string {
	advice := "write strict_mode off in this instance"
	if r.Password != "" || r.AHPos != (Pos{}) {
		advice += ", and remove its authentication block: a peer with vrrp_strict sends no password, so both would become master"
	}
	if r.HMAC != nil && r.HMAC.Mode != HMACEnforce {
		advice += "; also write mode enforce in its auth_hmac block, as vrrp_strict implies"
	}
	return advice
}

// adviseOldChecksum warns where old_unicast_checksum would have changed the advertisements.
func (l *loader) adviseOldChecksum(in *instanceBlock, r *VRRP) {
	if affected := r.Version == 3 && !r.IPv6 && len(r.Peers) > 0; !affected {
		return
	}
	for _, line := range l.cfg.Ignored {
		if line.Block == "vrrp_instance "+in.Name && line.Keyword == "old_unicast_checksum" && !slices.Contains(line.Args, "never") {
			l.warnf(line.Pos, "old_unicast_checksum: not supported; raftvip and a peer with that checksum ignore each other, and both become master: "+
				"write version 2 on all routers; different versions also ignore each other, so stop the backups first, and start them after the master has reloaded")
		}
	}
}

// raftTakeover is how many heartbeat timeouts a Raft failover can plausibly take.
const raftTakeover = 2

// vrrpHybrid warns of timing under which keepalived would not see one continuous
// master.
func (l *loader) vrrpHybrid(in *instanceBlock, r *VRRP) {
	// The wait of a peer with the highest priority below 255, which has the shortest skew time.
	down := time.Duration(r.DownTimerAdverts) * in.AdvertInt
	migrating := l.cfg.Staged(in.Instance) // VRRP ends when the cluster gets a second node
	if need := raftTakeover * l.cfg.Raft.HeartbeatTimeout; down < need && !migrating {
		l.warnf(r.Pos, "vrrp hybrid: a VRRP peer takes over %ss after the owner fails, and a new Raft owner may need %ss: the addresses may move to the peer and back; "+
			"make advert_int at least %s, or heartbeat_timeout shorter", formatSeconds(down), formatSeconds(need),
			formatSeconds(max(in.AdvertInt, ceilTo(need/time.Duration(r.DownTimerAdverts), 10*time.Millisecond))))
	}
	if in.Priority == 255 {
		l.warnf(in.Pos, "vrrp_instance %s: priority 255 with vrrp hybrid: this node never yields to a VRRP peer; write a priority below 255", shorten(in.Name))
	}
}

func ceilTo(d, step time.Duration) time.Duration {
	return time.Duration(math.Ceil(float64(d)/float64(step))) * step
}

// formatSeconds shows a duration as in a file.
func formatSeconds(d time.Duration) string {
	return strconv.FormatFloat(d.Seconds(), 'f', -1, 64)
}
