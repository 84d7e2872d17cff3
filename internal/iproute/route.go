package iproute

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A Route is a line of virtual_routes or static_routes. Numbers are the kernel's
// (rtnetlink(7)).
type Route struct {
	// Text is the line, with single blanks.
	Text  string
	Type  uint8 // RTN_*
	Order Order
	// Dst is the masked destination. A default route has length 0.
	Dst netip.Prefix
	// From is the source prefix to match (IPv6 only), or invalid for any source.
	From netip.Prefix
	// Source is the preferred source address, or invalid.
	Source netip.Addr
	// Hops are the next hops, which share the traffic. Types such as blackhole have none.
	Hops []Hop
	// Table is 0 for the main one, or for that of the VRF.
	Table  uint32
	VRF    string
	Scope  uint8
	TOS    uint8
	Metric uint32
	Realms uint32
	// Metrics are the route's metrics (RTAX_*). Locked has a bit for each metric that the kernel
	// must not adapt. Congestion is the congestion control algorithm, or "".
	Metrics    []Metric
	Locked     uint32
	Congestion string
	// Expires is after how long the kernel removes it; 0: never. IPv6 only, as is
	// Preference (RFC 4191).
	Expires    time.Duration
	Preference uint8
	Tracking
}

// A Metric is a route metric, identified by its number (RTAX_*).
type Metric struct {
	Type  uint16
	Value uint32
}

// A Hop is one next hop of a route.
type Hop struct {
	Via    netip.Addr // or invalid: Dst is on the link
	Dev    string     // or "": the kernel finds it by Via
	Onlink bool       // Via is on the link, though no address says so
	Weight uint32     // 1 to 256
	Realms uint32
}

// Tracking is what keepalived adds to the line of a route or rule.
type Tracking struct {
	// NoTrack: the route or rule is not restored if someone removes it.
	NoTrack bool
	// TrackGroup is the track_group whose instances are in fault without it, or "".
	TrackGroup string
}

// Order is where a route goes among others that match as well.
type Order int

// Orders. Prepend is keepalived's default, and what the kernel does.
const (
	Prepend Order = iota
	Append
	Add // not at all, if there is another one
)

// The types of routes that are looked at here (RTN_*).
const (
	unicast = 1
	local   = 2
)

var routeTypes = map[string]uint8{
	"unicast": unicast, "local": local, "broadcast": 3, "anycast": 4, "multicast": 5,
	"blackhole": 6, "unreachable": 7, "prohibit": 8, "throw": 9,
}

// leadsNowhere reports whether routes of this type, such as blackhole, have no next hop.
func leadsNowhere(routeType uint8) bool { return routeType >= 6 }

// scopeHost is RT_SCOPE_HOST, which the kernel wants of a local route.
const scopeHost = 254

// routeMetrics are the numbers of settings (RTAX_*), by word.
var routeMetrics = map[string]uint16{
	"mtu": 2, "window": 3, "rtt": 4, "rttvar": 5, "ssthresh": 6, "cwnd": 7, "advmss": 8, "reordering": 9,
	"hoplimit": 10, "initcwnd": 11, "rto_min": 13, "initrwnd": 14, "quickack": 15, "fastopen_no_cookie": 17,
}

const (
	metricFeatures   = 12
	metricCongestion = 16
	featureECN       = 1
)

// timeUnits are the kernel's units in a millisecond of the metrics that are times.
var timeUnits = map[string]uint32{"rtt": 8, "rttvar": 4, "rto_min": 1}

// ErrNotSupported: the line is good, but raftvip cannot do what it says.
var ErrNotSupported = errors.New("not supported")

var routeWords = slices.Concat(
	slices.Sorted(maps.Keys(routeTypes)), slices.Sorted(maps.Keys(routeMetrics)),
	strings.Fields(`add append prepend inet inet6 to from src via gw dev oif onlink nexthop weight table vrf scope metric priority preference tos
		dsfield realms features congctl expires pref protocol no_track track_group`),
)

type routeLine struct {
	line
	r       Route
	six     bool // written as IPv6
	to      string
	from    string
	nexthop bool // the words are those of the last hop
}

// ParseRoute reads the words of a line. warnings are about words that have no effect. An
// error wraps ErrNotSupported where keepalived could set the route.
func ParseRoute(words []string, names Names) (r Route, warnings []string, err error) {
	l := &routeLine{line: line{names: names, words: words}}
	l.r = Route{Text: strings.Join(words, " "), Type: unicast}
	l.read(l.option, routeWords)
	if l.err == nil {
		l.finish()
	}
	return l.r, l.warnings, l.err
}

// hop is the one that is being written.
func (l *routeLine) hop() *Hop {
	if len(l.r.Hops) == 0 {
		l.r.Hops = []Hop{{Weight: 1}}
	}
	return &l.r.Hops[len(l.r.Hops)-1]
}

func (l *routeLine) option(word string) bool {
	r := &l.r
	if t, ok := routeTypes[word]; ok {
		r.Type = t
		return true
	}
	if m, ok := routeMetrics[word]; ok {
		l.metric(m)
		return true
	}
	switch word {
	case "add":
		r.Order = Add
	case "append":
		r.Order = Append
	case "prepend":
		r.Order = Prepend
	case "inet":
	case "inet6":
		l.six = true
	case "to":
		l.to = l.next("a destination")
	case "from":
		l.from = l.next("a source")
	case "src":
		r.Source = l.address()
	case "via", "gw":
		l.via()
	case "dev", "oif":
		l.hop().Dev = l.link()
	case "onlink":
		l.hop().Onlink = true
	case "weight":
		l.hop().Weight = l.number(1, 256)
	case "nexthop":
		if l.nexthop || len(r.Hops) == 0 {
			r.Hops = append(r.Hops, Hop{Weight: 1})
		}
		l.nexthop = true
	case "table":
		r.Table = l.table()
	case "vrf":
		r.VRF = l.link()
	case "scope":
		r.Scope = uint8(l.named(scopes, "global, site, link, host, nowhere or a number between 0 and 255", 255))
	case "metric", "priority", "preference":
		r.Metric = l.number(0, 1<<32-1)
	case "tos", "dsfield":
		r.TOS = uint8(l.named(DSFields, "a number between 0 and 255 or a name", 255))
	case "realms", "realm":
		if l.nexthop {
			l.hop().Realms = l.realms()
		} else {
			r.Realms = l.realms()
		}
	case "features":
		if v := l.next("ecn"); l.err == nil && v != "ecn" {
			l.fail("features %s: must be ecn", v)
		}
		r.Metrics = append(r.Metrics, Metric{metricFeatures, featureECN})
	case "congctl":
		l.lock(metricCongestion)
		r.Congestion = l.next("the name of a congestion control algorithm")
	case "expires":
		r.Expires = time.Duration(l.number(1, 1<<31-1)) * time.Second
	case "pref":
		r.Preference = l.preference()
	case "protocol":
		l.warn("protocol %s: has no effect; the route is marked as raftvip's, so that it can be found again", l.next("a protocol"))
	case "no_track":
		r.NoTrack = true
	case "track_group":
		r.TrackGroup = l.next("the name of a track_group")
	case "encap", "ttl-propagate":
		l.err = fmt.Errorf("%s: %w", word, ErrNotSupported)
	default:
		if l.to != "" {
			return false
		}
		if _, err := prefix(word, l.six); err != nil {
			if strings.ContainsAny(word, ".:/") { // no option has these
				l.fail("%s: %w", word, err)
			}
			return false
		}
		l.to = word
	}
	return true
}

// via takes a way, or several that share the traffic in keepalived's old form: A or B.
func (l *routeLine) via() {
	for {
		if !l.accept("inet6") {
			l.accept("inet")
		}
		l.hop().Via = l.address()
		if l.err != nil || !l.accept("or") {
			return
		}
		l.r.Hops = append(l.r.Hops, Hop{Weight: 1})
	}
}

// lock takes the word that keeps the kernel from adapting a metric.
func (l *routeLine) lock(metric uint16) {
	if l.accept("lock") {
		l.r.Locked |= 1 << metric
	}
}

func (l *routeLine) metric(metric uint16) {
	l.lock(metric)
	unit, isTime := timeUnits[l.word]
	if !isTime {
		l.r.Metrics = append(l.r.Metrics, Metric{metric, l.number(0, 1<<32-1)})
		return
	}
	// As for ip-route(8): a number without a unit is the kernel's.
	const allowed = "a time, such as 200ms"
	s := l.next(allowed)
	if l.err != nil {
		return
	}
	if v, ok := Names(nil).number("", s, 1<<32-1); ok {
		l.r.Metrics = append(l.r.Metrics, Metric{metric, v})
		return
	}
	d, err := time.ParseDuration(s)
	if err != nil || d < time.Millisecond || d > time.Hour {
		l.fail("%s %s: must be %s", l.word, s, allowed)
	}
	l.r.Metrics = append(l.r.Metrics, Metric{metric, uint32(d.Milliseconds()) * unit})
}

// preference takes that of RFC 4191, 2.1.
func (l *routeLine) preference() uint8 {
	const allowed = "low, medium or high"
	s := l.next(allowed)
	v, ok := map[string]uint8{"low": 3, "medium": 0, "high": 1}[s]
	if l.err == nil && !ok {
		l.fail("pref %s: must be %s", s, allowed)
	}
	return v
}

// finish judges what the words say together.
func (l *routeLine) finish() {
	r := &l.r
	if l.to == "" {
		l.fail("no destination; must be an IP address with an optional /LENGTH, or default")
		return
	}
	l.six = l.six || r.Source.Is6() || len(r.Hops) > 0 && r.Hops[0].Via.Is6()
	var err error
	if r.Dst, err = prefix(l.to, l.six); err != nil {
		l.fail("%s: %w", l.to, err)
		return
	}
	if masked := r.Dst.Masked(); masked != r.Dst {
		l.warn("%s: taken as %s", r.Dst, masked)
		r.Dst = masked
	}
	six := r.Dst.Addr().Is6()
	if l.from != "" {
		if r.From, err = prefix(l.from, six); err != nil {
			l.fail("from %s: %w", l.from, err)
		}
	}
	switch {
	case r.Source.IsValid() && r.Source.Is6() != six, r.From.IsValid() && r.From.Addr().Is6() != six:
		l.fail("%s: IPv4 and IPv6 in one route", l.to)
	case !six && (r.From.IsValid() || r.Expires > 0 || r.Preference != 0):
		l.fail("%s: from, expires and pref are for IPv6 routes only", l.to)
	case r.Table != 0 && r.VRF != "":
		l.fail("%s: both table and vrf; use only one", l.to)
	case leadsNowhere(r.Type) && len(r.Hops) > 0:
		l.fail("%s: via and dev are not allowed in a route of this type", l.to)
	case !leadsNowhere(r.Type) && slices.ContainsFunc(r.Hops, func(h Hop) bool { return !h.Via.IsValid() && h.Dev == "" }), !leadsNowhere(r.Type) && len(r.Hops) == 0:
		l.fail("%s: no next hop; write via ADDRESS or dev INTERFACE", l.to)
	case six && slices.ContainsFunc(r.Hops, func(h Hop) bool { return h.Via.Is4() }):
		l.fail("%s: an IPv6 route cannot go via an IPv4 address", l.to)
	}
	if r.Type == local && r.Scope == 0 {
		r.Scope = scopeHost
	}
	// The old form has one interface for all ways.
	if last := len(r.Hops) - 1; last > 0 && !l.nexthop {
		for i := range r.Hops {
			r.Hops[i].Dev, r.Hops[i].Onlink = r.Hops[last].Dev, r.Hops[last].Onlink
		}
	}
}
