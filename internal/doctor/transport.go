package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// A way is one direction between two interfaces of a subnet, for one family.
type way struct {
	from, to numbered
	out, in  Interface
	six      bool
}

func (w way) group() netip.Addr { return groupOf(w.six) }

// ways are those between all nodes that may own, over every subnet that they share.
func (e *examination) ways() []way {
	var out []way
	for a, b := range pairs(e.owners()) {
		if a.ProbeError != "" || b.ProbeError != "" {
			continue
		}
		for _, x := range a.Facts.Interfaces {
			for _, y := range b.Facts.Interfaces {
				for _, six := range []bool{false, true} {
					if x.shares(y, six) {
						out = append(out, way{a, b, x, y, six})
					}
				}
			}
		}
	}
	return out
}

func (w way) arrived(kind Kind) RoundSet {
	return w.to.Probed.seen(kind, w.six, w.from.number, w.out.Name, w.in.Name)
}

// untested says why a kind was not tried on this way, or "".
func (w way) untested(kind Kind) string {
	for _, end := range []struct {
		node  numbered
		iface string
	}{{w.from, w.out.Name}, {w.to, w.in.Name}} {
		if why := end.node.Probed.unable(kind, w.six, end.iface); why != "" {
			return end.node.Name + ": " + why
		}
	}
	if _, ok := w.from.Probed.sent(kind, w.six, w.out.Name, 0); !ok {
		return w.from.Name + " sent nothing on " + w.out.Name
	}
	return ""
}

// Advice that both kinds of VRRP share.
const (
	notTried = "run the daemon as root or with the systemd unit, and check that the interface is up and has an address"
	lost     = "VRRP treats a few lost packets as a dead master: find where they are lost, or use another transport"
)

// multicast judges what arrived of what was sent to the groups.
func (e *examination) multicast() {
	ways := e.ways()
	owners := e.owners()
	for i, a := range owners {
		for _, b := range owners[i+1:] {
			needSubnet := a.ProbeError == "" && b.ProbeError == "" && !a.Facts.Routed
			if needSubnet && !slices.ContainsFunc(ways, func(w way) bool { return w.from.ID == a.ID && w.to.ID == b.ID }) {
				e.add(Finding{Check: CheckMulticast, Node: a.Name, Peer: b.Name, Result: Warn, Seen: "the two nodes share no subnet: multicast cannot pass, and a virtual address cannot move between them",
					Do: "put the nodes that own addresses into one subnet; a witness may be anywhere"})
			}
		}
	}
	for _, w := range ways {
		f := Finding{Check: CheckMulticast, Node: w.from.Name, Peer: w.to.Name, Interface: w.out.Name, Result: Warn, onlyVRRP: true}
		vrrp, udp := w.arrived(MulticastVRRP), w.arrived(MulticastUDP)
		group := w.group()
		switch why := w.untested(MulticastVRRP); {
		case why != "":
			f.Seen = fmt.Sprintf("protocol 112 to %s was not tried (%s)", group, why)
			if udp != 0 {
				f.Seen += "; UDP to it arrives"
			}
			f.Do = notTried
		case vrrp.lossy():
			f.Seen = fmt.Sprintf("protocol 112 to %s loses packets: %d of %d arrived", group, vrrp.count(), Rounds)
			f.Do = lost
		case vrrp != 0:
			f.Result = OK
			f.Seen = fmt.Sprintf("protocol 112 to %s arrives on %s", group, w.in.Name)
		case udp != 0:
			f.Seen = fmt.Sprintf("protocol 112 to %s does not arrive on %s, UDP to the same group does: something drops protocol 112", group, w.in.Name)
			f.Do = "look for a firewall rule or security group that blocks protocol 112; raftvip itself does not need it"
		default:
			f.Seen = fmt.Sprintf("nothing sent to %s arrives on %s", group, w.in.Name)
			f.Do = "the network does not forward multicast, as in most clouds. IGMP snooping is not the cause: it does not filter 224.0.0.0/24. raftvip itself does not need multicast; keepalived peers need unicast_peer"
			if w.six {
				f.Do = "the network does not forward multicast, as in most clouds, or MLD snooping has not learnt the group. raftvip itself does not need multicast; keepalived peers need unicast_peer"
			}
		}
		if by := w.filtered(); by != "" && f.Do != "" {
			f.Do = "see the firewall of " + by + " below; raftvip itself does not need multicast"
		}
		e.add(f)
	}
}

// filtered names the node whose own rules are known to drop protocol 112 to the group
// on this way, or is "".
func (w way) filtered() string {
	for _, end := range []struct {
		node numbered
		what string
	}{
		{w.from, groupPacket(w.group()) + goingOut + w.out.Name},
		{w.to, groupPacket(w.group()) + comingIn + w.in.Name},
	} {
		if slices.ContainsFunc(end.node.Facts.Filters, func(f Filter) bool { return f.Certain && f.Packet == end.what }) {
			return end.node.Name
		}
	}
	return ""
}

// unicast judges protocol 112 between the addresses of nodes that may own.
func (e *examination) unicast() {
	for from, to := range pairs(e.members) {
		if from.Witness || to.Witness || from.ProbeError != "" || to.ProbeError != "" {
			continue
		}
		f := Finding{Check: CheckUnicast, Node: from.Name, Peer: to.Name, Result: Warn, onlyVRRP: true}
		six, ok := unicastFamily(from, to)
		why := ""
		for _, end := range []numbered{from, to} {
			if w := end.Probed.unable(UnicastVRRP, six, ""); w != "" {
				why = end.Name + ": " + w
			}
		}
		switch got := to.Probed.seen(UnicastVRRP, six, from.number, "", ""); {
		case !ok:
			f.Seen = "protocol 112 was not tried: the two nodes have no addresses of the same family"
			f.Do = "make all nodes advertise addresses of the same family, and check that their host names resolve"
		case why != "":
			f.Seen = fmt.Sprintf("protocol 112 was not tried (%s)", why)
			f.Do = notTried
		case got == 0:
			f.Seen = "unicast protocol 112 does not arrive"
			f.Do = "look for a firewall rule or security group that blocks protocol 112; raftvip itself does not need it"
		case got.lossy():
			f.Seen = fmt.Sprintf("unicast protocol 112 loses packets: %d of %d arrived", got.count(), Rounds)
			f.Do = lost
		default:
			f.Result, f.Seen = OK, "unicast protocol 112 arrives"
		}
		e.add(f)
	}
}

// verdict says which transport works between all nodes that may own and answered.
func (e *examination) verdict(silent []string) (Transport, string) {
	if len(e.unexamined) > 0 {
		return TransportUnknown, "cannot test transports: " + e.unexamined[0].Name + " was not examined"
	}
	owners := e.owners()
	among := "between all " + fmt.Sprint(len(owners)) + " nodes"
	if len(owners) == 2 {
		among = "between both nodes"
	}
	if len(silent) > 0 {
		among = fmt.Sprintf("between the %d nodes that answered (not %s)", len(owners), names(silent))
	}
	if len(owners) < 2 {
		text := "cannot test transports with only one node"
		if len(silent) > 0 {
			text = "cannot test transports: " + names(silent) + " did not answer"
		}
		return TransportUnknown, text
	}
	var cut []string
	for a, b := range pairs(owners) {
		if d, ok := a.dial(b.ID); !ok || d.Error != "" || d.PayloadError != "" {
			cut = append(cut, a.Name+" to "+b.Name)
		}
	}
	tcp := "; raftvip's own TCP works"
	if len(cut) > 0 {
		tcp = "; raftvip's own TCP does NOT work from " + names(cut)
	}
	probed := !slices.ContainsFunc(owners, func(m numbered) bool { return m.ProbeError != "" })
	multicast, exact := e.multicastWorks(owners)
	switch {
	case probed && multicast && !exact:
		return TransportMulticast, "multicast VRRP works " + among + " in their own subnets; it was not tried where they have only virtual addresses" + tcp
	case probed && multicast:
		return TransportMulticast, "multicast VRRP works " + among + tcp
	case probed && e.unicastWorks(owners):
		return TransportUnicast, "only unicast VRRP works " + among + ", multicast does not" + tcp
	case len(cut) > 0:
		return TransportNone, "no transport works " + among + ": TCP fails from " + names(cut)
	case !probed:
		return TransportTCP, "TCP (raftvip's own) works " + among + "; VRRP was not tried"
	}
	return TransportTCP, "only TCP (raftvip's own) works " + among + ", neither multicast nor unicast VRRP does"
}

// multicastWorks reports whether VRRP's packets reach every other node's group, in each
// family of the virtual addresses, on the interfaces that carry them. The probes need a shared
// subnet. If the nodes have none there, the other ways decide, and exact is false.
func (e *examination) multicastWorks(owners []numbered) (works, exact bool) {
	ways := e.ways()
	exact = true
	for _, six := range e.families() {
		for a, b := range pairs(owners) {
			between := slices.DeleteFunc(slices.Clone(ways), func(w way) bool { return w.from.ID != a.ID || w.to.ID != b.ID })
			judged := slices.DeleteFunc(slices.Clone(between), func(w way) bool { return w.six != six || !w.matters() })
			if len(judged) == 0 {
				judged, exact = between, false
			}
			if len(judged) == 0 || slices.ContainsFunc(judged, func(w way) bool { return w.arrived(MulticastVRRP) == 0 }) {
				return false, exact
			}
		}
	}
	return true, exact
}

// matters reports whether VRRP would use this way: where there are virtual addresses of
// the family, or none on the node at all.
func (w way) matters() bool {
	placed := func(i Interface) bool {
		return slices.ContainsFunc(i.VIPs, func(v netip.Prefix) bool { return v.Addr().Is6() == w.six })
	}
	return placed(w.out) || !slices.ContainsFunc(w.from.Facts.Interfaces, placed)
}

// unicastWorks reports whether protocol 112 passes between all pairs.
func (e *examination) unicastWorks(owners []numbered) bool {
	for a, b := range pairs(owners) {
		six, ok := unicastFamily(a, b)
		if !ok || b.Probed.seen(UnicastVRRP, six, a.number, "", "") == 0 {
			return false
		}
	}
	return true
}

// ExamineAlone makes a report of one node that cannot ask the others, for the reason
// given, and of the connections that it tried.
func ExamineAlone(why Finding, self Member, peers []Member) Report {
	e := examination{members: []numbered{{self, 0}}, silent: peers}
	e.add(why)
	for _, f := range judgeNode(self.Facts) {
		if f.Check != CheckPrivileges { // they are not the daemon's
			e.add(f)
		}
	}
	if lacks := self.Facts.Lacking; len(lacks) > 0 {
		e.add(Finding{Check: CheckPrivileges, Node: self.Name, Result: Warn, Seen: "doctor runs without " + strings.Join(lacks, ", ") + " and cannot run all checks", Do: "run as root"})
	}
	e.tcp()
	for _, p := range peers {
		if (p.Clock != ClockReading{}) {
			e.members = append(e.members, numbered{p, len(e.members)})
		}
	}
	e.clocks()
	e.excuseVRRP()
	sortFindings(e.findings)
	r := Report{Node: self.Name, Members: []string{self.Name}, Findings: e.findings, Transport: TransportUnknown}
	for _, p := range peers {
		r.Silent = append(r.Silent, p.Name)
	}
	r.Verdict = "cannot test transports: the probes need a running daemon that is a member of the cluster"
	if len(peers) > 0 && !slices.ContainsFunc(e.findings, func(f Finding) bool { return f.Check == CheckTCP && f.Result != OK }) {
		r.Verdict = "TCP (raftvip's own) works from here to " + strings.Join(r.Silent, ", ") + "; testing VRRP needs a running daemon that is a member of the cluster"
	}
	return r
}
