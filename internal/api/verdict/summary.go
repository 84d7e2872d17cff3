package verdict

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
)

// This file writes what people read: the first line, which says who serves, and the lines below it.

// CannotTell begins the first line of a node that does not know who serves.
const CannotTell = "this node cannot tell who serves"

// An effect is what a problem means for clients now.
type effect int

const (
	// served means that the problem concerns only a later failure.
	served effect = iota
	// stated means that the text of the problem says who serves, or who does not.
	stated
	unserved
	// partial means that one of several services is down. The others may or may not work without it.
	partial
	// contested means that another machine may get the clients.
	contested
	// doubtful means that a node has the addresses, but a check, a hook or the network may keep its clients unserved.
	doubtful
	unseen
)

// effects has the kinds whose effect does not follow from their severity.
var effects = map[*Kind]effect{
	noOwner: stated, noneEligible: stated, twoOwners: stated, addressDown: stated, vrrpAddressDown: stated, ownerUnselected: stated,
	ownerUnknown: stated, vrrpNoOwner: stated, vrrpOwnerUnknown: stated, vrrpPeerUnselected: stated, onlyInFile: stated,
	keepalivedBeside: stated,
	secondCluster:    contested, strayCopy: contested, addressConflict: contested, deliveredElsewhere: contested,
	ownerPortTranslated: partial, arpIgnored: doubtful, addressUnanswered: doubtful, moveUnconfirmed: doubtful,
}

// doubtfulOnHolder are the kinds that are doubtful on a node that has addresses, and concern only a failover on any other.
var doubtfulOnHolder = []*Kind{
	lvsNotRunning, announcerFails, serviceDown, serviceFull, portTranslated, portClosed, checkFails, masterHookFailed, masterHookPending, FileLacks,
}

func (j *judge) effectOf(p api.Problem) effect {
	k := kinds[p.Code]
	takeoverUnconfirmed := k == tiebreakUnready && j.peerAway() && j.Tiebreak.Away.Unconfirmed
	switch listed, isListed := effects[k]; {
	case p.Severity == warning:
		return served
	case isListed:
		return listed
	case k == ownerServiceDown && j.runsOneOfSeveralUnits(p):
		return partial
	case p.Severity == outage:
		return unserved
	case p.Severity == unknown:
		return unseen
	case slices.Contains(doubtfulOnHolder, k) && j.holdsFor(p), takeoverUnconfirmed:
		return doubtful
	}
	return served
}

// runsOneOfSeveralUnits reports whether the node of a problem tracks several units for its groups, and one of them is up.
func (j *judge) runsOneOfSeveralUnits(p api.Problem) bool {
	return slices.ContainsFunc(p.Groups, func(group string) bool {
		units := slices.DeleteFunc(slices.Clone(j.servicesOf(p.Node, group)), api.Service.IsCheck)
		return len(units) > 1 && slices.ContainsFunc(units, func(s api.Service) bool { return s.State != api.ServiceDown })
	})
}

// concerns reports whether a problem is about a group. One without groups is about all.
func concerns(p api.Problem, group string) bool {
	return len(p.Groups) == 0 || slices.Contains(p.Groups, group)
}

// holdsFor reports whether the node of a problem has something in the problem's groups.
func (j *judge) holdsFor(p api.Problem) bool {
	isMaster := func(g api.Group) bool {
		return g.Owner == p.Node && concerns(p, g.Name) && len(j.withoutOtherMaster(g)) > 0
	}
	holds := func(s share) bool { return s.machine == p.Node && concerns(p, s.group) }
	return slices.ContainsFunc(j.Groups, isMaster) || slices.ContainsFunc(j.shares(), holds)
}

// holdingsOf returns the addresses that a problem is about.
func (j *judge) holdingsOf(p api.Problem) []holding {
	return slices.DeleteFunc(slices.Clone(j.holdings()), func(h holding) bool {
		isOther := p.Address.IsValid() && p.Address != h.Prefix.Addr()
		return isOther || !concerns(p, h.group)
	})
}

// summary is the first line after the state. It names the groups that are served only if no problem casts doubt on them.
func (j *judge) summary() string {
	if len(j.Health.Causes) == 0 || j.Health.Maintenance != nil || len(j.Problems) == 0 {
		return j.Health.Reason
	}
	worst := j.Problems[0]
	if j.effectOf(worst) == served {
		if serving := j.serving(); !strings.HasPrefix(worst.Text, serving) {
			return serving + "; " + worst.Text
		}
		return worst.Text
	}
	others := j.servingOf(func(group string) bool {
		return !slices.ContainsFunc(j.Problems, func(p api.Problem) bool { return j.effectOf(p) != served && concerns(p, group) })
	})
	if concernsNoAddress := j.effectOf(worst) == unseen && len(j.holdingsOf(worst)) == 0; concernsNoAddress && others != "" {
		return others + "; " + worst.Text
	}
	return strings.TrimSuffix(j.leadOf(worst)+worst.Text+"; "+others, "; ")
}

// leadOf returns the words that go before the text of a problem that affects clients.
func (j *judge) leadOf(p api.Problem) string {
	held := j.holdingsOf(p)
	var addresses []api.Address
	for _, h := range held {
		addresses = append(addresses, *h.Address)
	}
	noServer, unknownServer, holders := "clients are not served", CannotTell, ""
	if len(held) > 0 {
		noServer, unknownServer = "no node serves "+named(addresses), CannotTell+" "+named(addresses)
		holders = strings.Join(byMachine(held, "has"), ", and ") + ", but "
	}
	switch j.effectOf(p) {
	case unserved:
		return noServer + ": "
	case unseen:
		return unknownServer + ": "
	case partial:
		return holders + "some or all clients are not served: "
	case contested:
		return holders + "clients may reach the wrong machine: "
	case doubtful:
		return holders + "clients may be unserved: "
	}
	return ""
}

// A Line is a problem below the first line. Text is "" if the first line has it, and Fix is zero if an earlier Line has it.
type Line struct {
	Text string
	Fix  hint.Hint
	// Warning means that the problem leaves the cluster healthy.
	Warning bool
}

// Lines returns each problem and fix once. It omits what needs no action of its own, unless verbose is set:
// the problems that maintenance explains, and the missing leader that follows from a worse problem.
func Lines(st api.Status, verbose bool) (lines []Line) {
	add := func(l Line) {
		if slices.ContainsFunc(lines, func(earlier Line) bool { return earlier.Fix.String() == l.Fix.String() }) {
			l.Fix = noFix
		}
		if l.Text != "" || !l.Fix.IsZero() {
			lines = append(lines, l)
		}
	}
	maintenance := st.Health.Maintenance
	if maintenance != nil {
		add(Line{Fix: maintenance.Fix})
	}
	for _, p := range st.Problems {
		l := Line{Text: p.Text, Fix: p.Fix, Warning: p.Severity == warning}
		if strings.Contains(st.Health.String(), p.Text) {
			l.Text = ""
		}
		if needsNoAction := maintenance != nil && p.Planned || p.Code == noLeader.code; verbose || !needsNoAction {
			add(l)
		}
	}
	return lines
}
