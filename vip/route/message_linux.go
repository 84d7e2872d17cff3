package route

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/iproute"
)

// This file builds the messages of rtnetlink(7) from the library's parts. netlink.Route and
// netlink.Rule in v1.3.1 lack attributes that a configuration may use: locked metrics, source
// prefixes, expiry, l3mdev and more.

// Attributes that neither library knows.
const rtaExpires = 23 // RTA_EXPIRES of linux/rtnetlink.h

func u8(v uint8) []byte   { return []byte{v} }
func u16(v uint16) []byte { return binary.NativeEndian.AppendUint16(nil, v) }
func u32(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

func attr(kind int, value []byte) nl.NetlinkRequestData { return nl.NewRtAttr(kind, value) }

func family(six bool) uint8 {
	if six {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

// routeMessage is the part of a request that says which route. deletion leaves out what the
// kernel need not compare.
func routeMessage(r *iproute.Route, protocol uint8, deletion bool) ([]nl.NetlinkRequestData, error) {
	m := nl.NewRtMsg()
	m.Family, m.Type, m.Protocol = family(r.Dst.Addr().Is6()), r.Type, protocol
	m.Dst_len, m.Scope, m.Tos = uint8(r.Dst.Bits()), r.Scope, r.TOS
	out := []nl.NetlinkRequestData{m, attr(unix.RTA_DST, r.Dst.Addr().AsSlice())}
	table, err := tableOf(r)
	if err != nil {
		return nil, err
	}
	m.Table = unix.RT_TABLE_UNSPEC
	out = append(out, attr(unix.RTA_TABLE, u32(table)))
	if r.From.IsValid() {
		m.Src_len = uint8(r.From.Bits())
		out = append(out, attr(unix.RTA_SRC, r.From.Addr().AsSlice()))
	}
	if r.Source.IsValid() {
		out = append(out, attr(unix.RTA_PREFSRC, r.Source.AsSlice()))
	}
	if r.Metric > 0 {
		out = append(out, attr(unix.RTA_PRIORITY, u32(r.Metric)))
	}
	if r.Realms > 0 {
		out = append(out, attr(unix.RTA_FLOW, u32(r.Realms)))
	}
	hops, err := hopsMessage(r, m)
	if err != nil {
		return nil, err
	}
	out = append(out, hops...)
	if deletion {
		return out, nil
	}
	if r.Expires > 0 {
		out = append(out, attr(rtaExpires, u32(uint32(r.Expires.Seconds()))))
	}
	if r.Preference > 0 {
		out = append(out, attr(unix.RTA_PREF, u8(r.Preference)))
	}
	return append(out, metricsMessage(r)...), nil
}

// tableOf is the number of the table that a route is in.
func tableOf(r *iproute.Route) (uint32, error) {
	switch {
	case r.VRF != "":
		link, err := netlink.LinkByName(r.VRF)
		if err != nil {
			return 0, fmt.Errorf("%w: vrf %s: %w", ErrGone, r.VRF, err)
		}
		vrf, ok := link.(*netlink.Vrf)
		if !ok {
			return 0, fmt.Errorf("vrf %s: is an interface of type %s", r.VRF, link.Type())
		}
		return vrf.Table, nil
	case r.Table > 0:
		return r.Table, nil
	case r.Type == unix.RTN_LOCAL || r.Type == unix.RTN_BROADCAST || r.Type == unix.RTN_ANYCAST:
		return unix.RT_TABLE_LOCAL, nil
	}
	return unix.RT_TABLE_MAIN, nil
}

// hopsMessage encodes a route's next hops. A single hop goes into the message itself.
func hopsMessage(r *iproute.Route, m *nl.RtMsg) ([]nl.NetlinkRequestData, error) {
	var ways []byte
	for _, h := range r.Hops {
		index, err := linkIndex(h.Dev)
		if err != nil {
			return nil, err
		}
		var out []nl.NetlinkRequestData
		switch {
		case h.Via.IsValid() && h.Via.Is6() != r.Dst.Addr().Is6():
			out = append(out, attr(unix.RTA_VIA, append(u16(uint16(family(h.Via.Is6()))), h.Via.AsSlice()...)))
		case h.Via.IsValid():
			out = append(out, attr(unix.RTA_GATEWAY, h.Via.AsSlice()))
		}
		flags := uint8(0)
		if h.Onlink {
			flags = unix.RTNH_F_ONLINK
		}
		if len(r.Hops) == 1 {
			m.Flags = uint32(flags)
			if index > 0 {
				out = append(out, attr(unix.RTA_OIF, u32(index)))
			}
			return out, nil
		}
		if h.Realms > 0 {
			out = append(out, attr(unix.RTA_FLOW, u32(h.Realms)))
		}
		way := nl.RtNexthop{RtNexthop: unix.RtNexthop{Flags: flags, Hops: uint8(h.Weight - 1), Ifindex: int32(index)}, Children: out}
		ways = append(ways, way.Serialize()...)
	}
	if len(ways) == 0 {
		return nil, nil
	}
	return []nl.NetlinkRequestData{attr(unix.RTA_MULTIPATH, ways)}, nil
}

func metricsMessage(r *iproute.Route) []nl.NetlinkRequestData {
	if len(r.Metrics) == 0 && r.Congestion == "" {
		return nil
	}
	all := nl.NewRtAttr(unix.RTA_METRICS, nil)
	if r.Locked != 0 {
		all.AddRtAttr(unix.RTAX_LOCK, u32(r.Locked))
	}
	for _, m := range r.Metrics {
		all.AddRtAttr(int(m.Type), u32(m.Value))
	}
	if r.Congestion != "" {
		all.AddRtAttr(unix.RTAX_CC_ALGO, nl.ZeroTerminated(r.Congestion))
	}
	return []nl.NetlinkRequestData{all}
}

// linkIndex is the number of an interface, 0 for none.
func linkIndex(name string) (uint32, error) {
	if name == "" {
		return 0, nil
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("look for interface %s: %w", name, err)
	}
	defer func() { _ = unix.Close(fd) }()
	r, err := unix.NewIfreq(name)
	if err != nil {
		return 0, fmt.Errorf("interface %s: %w", name, err)
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, r); err != nil {
		return 0, fmt.Errorf("interface %s %w", name, ErrGone)
	}
	return r.Uint32(), nil
}

// ruleMessage is the part of a request that says which rule.
func ruleMessage(r *iproute.Rule, protocol uint8) []nl.NetlinkRequestData {
	m := nl.NewRtMsg() // struct fib_rule_hdr has the same shape, and the action for a type
	m.Family, m.Type, m.Tos = family(r.IPv6), r.Action, r.TOS
	m.Table, m.Scope, m.Protocol = unix.RT_TABLE_UNSPEC, 0, 0
	if r.Not {
		m.Flags = netlink.FibRuleInvert
	}
	out := []nl.NetlinkRequestData{m, attr(nl.FRA_PROTOCOL, u8(protocol)), attr(nl.FRA_PRIORITY, u32(r.Priority))}
	add := func(there bool, kind int, value []byte) {
		if there {
			out = append(out, attr(kind, value))
		}
	}
	if r.From.IsValid() {
		m.Src_len = uint8(r.From.Bits())
		add(true, nl.FRA_SRC, r.From.Addr().AsSlice())
	}
	if r.To.IsValid() {
		m.Dst_len = uint8(r.To.Bits())
		add(true, nl.FRA_DST, r.To.Addr().AsSlice())
	}
	add(r.Table > 0, nl.FRA_TABLE, u32(r.Table))
	add(r.Action == iproute.Goto, nl.FRA_GOTO, u32(r.Goto))
	add(r.HasMark, nl.FRA_FWMARK, u32(r.Mark))
	add(r.HasMark, nl.FRA_FWMASK, u32(r.Mask))
	add(r.Realms > 0, nl.FRA_FLOW, u32(r.Realms))
	add(r.Incoming != "", nl.FRA_IIFNAME, nl.ZeroTerminated(r.Incoming))
	add(r.Outgoing != "", nl.FRA_OIFNAME, nl.ZeroTerminated(r.Outgoing))
	add(r.Tunnel > 0, nl.FRA_TUN_ID, binary.BigEndian.AppendUint64(nil, r.Tunnel))
	add(r.L3MDev, nl.FRA_L3MDEV, u8(1))
	add(r.Protocol > 0, nl.FRA_IP_PROTO, u8(r.Protocol))
	if r.SuppressLength != nil {
		add(true, nl.FRA_SUPPRESS_PREFIXLEN, u32(*r.SuppressLength))
	}
	if r.SuppressGroup != nil {
		add(true, nl.FRA_SUPPRESS_IFGROUP, u32(*r.SuppressGroup))
	}
	if r.UIDs != nil {
		add(true, nl.FRA_UID_RANGE, append(u32(r.UIDs.First), u32(r.UIDs.Last)...))
	}
	for kind, ports := range map[int]*iproute.Range{nl.FRA_SPORT_RANGE: r.SourcePorts, nl.FRA_DPORT_RANGE: r.Ports} {
		if ports != nil {
			add(true, kind, append(u16(uint16(ports.First)), u16(uint16(ports.Last))...))
		}
	}
	return out
}

// A listed is a route or rule as the kernel lists it.
type listed struct {
	nl.RtMsg // of a rule, struct fib_rule_hdr has the same shape
	attrs    map[uint16][]byte
}

// readListed reads the payload of RTM_NEWROUTE or RTM_NEWRULE.
func readListed(b []byte) (listed, error) {
	if len(b) < unix.SizeofRtMsg {
		return listed{}, fmt.Errorf("message of %d bytes about a route or rule is too short", len(b))
	}
	attrs, err := nl.ParseRouteAttr(b[unix.SizeofRtMsg:])
	if err != nil {
		return listed{}, fmt.Errorf("message about a route or rule: %w", err)
	}
	l := listed{RtMsg: *nl.DeserializeRtMsg(bytes.Clone(b[:unix.SizeofRtMsg])), attrs: make(map[uint16][]byte, len(attrs))}
	for _, a := range attrs {
		l.attrs[a.Attr.Type&^unix.NLA_F_NESTED] = a.Value
	}
	return l, nil
}

// asked parses a deletion request as if it were a listed item.
func asked(deletion []nl.NetlinkRequestData) (listed, error) {
	var b []byte
	for _, d := range deletion {
		b = append(b, d.Serialize()...)
	}
	return readListed(b)
}

// key tells most items from each other: the destination of a route, the priority of a rule.
func (l listed) key(rule bool) string {
	kind := uint16(unix.RTA_DST)
	if rule {
		kind = nl.FRA_PRIORITY
	}
	return string(bytes.TrimRight(l.attrs[kind], "\x00")) // the kernel leaves out what is 0
}

// is reports whether l has every attribute of the deletion request want. Multipath next hops are
// not compared, because the kernel adds to them.
func (l listed) is(want listed) bool {
	if want.Family != l.Family || want.Type != l.Type || want.Tos != l.Tos || want.Dst_len != l.Dst_len || want.Src_len != l.Src_len {
		return false
	}
	for kind, value := range want.attrs {
		zero := len(bytes.Trim(value, "\x00")) == 0 // which the kernel may leave out
		if have, there := l.attrs[kind]; kind != unix.RTA_MULTIPATH && !bytes.Equal(have, value) && (there || !zero) {
			return false
		}
	}
	return true
}

// notAsked are attributes of a listing that a deletion must not have, or need not.
var notAsked = map[uint16]bool{unix.RTA_METRICS: true, unix.RTA_CACHEINFO: true}

// deletion is the request that removes it.
func (l listed) deletion(rule bool) []nl.NetlinkRequestData {
	m := l.RtMsg
	if !rule {
		m.Flags = 0 // the state of the link
	}
	out := []nl.NetlinkRequestData{&m}
	for _, kind := range slices.Sorted(maps.Keys(l.attrs)) {
		if rule && kind != nl.FRA_PAD || !rule && !notAsked[kind] {
			out = append(out, attr(int(kind), l.attrs[kind]))
		}
	}
	return out
}

func (l listed) name(priority uint16, word string) string {
	// RTA_DST and FRA_DST are one number, and so are those of SRC and TABLE.
	from, to, order := "", "any", ""
	if ip, ok := netip.AddrFromSlice(l.attrs[unix.RTA_SRC]); ok {
		from = fmt.Sprintf("from %s ", netip.PrefixFrom(ip, int(l.Src_len)))
	}
	if ip, ok := netip.AddrFromSlice(l.attrs[unix.RTA_DST]); ok {
		to = netip.PrefixFrom(ip, int(l.Dst_len)).String()
	}
	if b := l.attrs[priority]; len(b) == 4 {
		order = fmt.Sprintf(" %s %d", word, binary.NativeEndian.Uint32(b))
	}
	table := uint32(l.Table)
	if b := l.attrs[unix.RTA_TABLE]; len(b) == 4 {
		table = binary.NativeEndian.Uint32(b)
	}
	return fmt.Sprintf("%sto %s table %d%s", from, to, table, order)
}
