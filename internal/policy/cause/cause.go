// Package cause writes and classifies the reasons in the history. It is pure.
//
// A history stores only text, which nodes of other versions read and write too. The first words of a reason are
// therefore its type, and must never change. Any text may follow them.
package cause

import "regexp"

// A Cause is why the history has an entry.
type Cause int

// The causes.
const (
	Other Cause = iota
	First
	Election
	// Relayed is a hand-over by a node that won an election and did not own.
	Relayed
	StandIn
	QuorumBack
	OwnsAgain
	LeaseRegained
	// KeptServing is the entry of an owner beside which its peer had stood in.
	KeptServing
	Fault
	// AddressesDown and CannotAdd are a fault of some addresses, on an owner and on a leader that does not own yet.
	AddressesDown
	CannotAdd
	// Witness, NotReady and OwnedBefore are why the winner of an election passes the group on.
	Witness
	NotReady
	OwnedBefore
	ServiceDown
	CheckFails
	Priority
	Transfer
	Drill
	AnnounceTest
	Drain
	Stop
	Leave
	// Outage is no move: the owner's service did not serve.
	Outage
	// VRRP is a move between the cluster and a VRRP router outside it. The owner within the cluster stays.
	VRRP
	// Overlap is no move either: the owner has heard another member claim its address.
	Overlap
	// KeepalivedBack is the fault of a node that has left its addresses to a keepalived on its machine. They did not move.
	KeepalivedBack
	// Restart is no move: the owner's daemon has restarted in place.
	Restart
)

// BackText is how a node reports the fault of KeepalivedBack.
const BackText = "keepalived runs here again"

// A Kind says whether the last owner gave the addresses up.
type Kind string

// The kinds, as the metrics name them.
const (
	Planned Kind = "planned"
	Failure Kind = "failure"
)

// In a wording, <word> stands for a name or a number, and <text> for a list of names.
var table = [...]struct {
	wording, label string
	kind           Kind
}{
	Other:          {"", "other", Planned},
	First:          {"first owner", "first", Planned},
	Election:       {"election", "election", Failure},
	Relayed:        {"handed over by <word>, which led without owning", "election", Failure},
	StandIn:        {"stand-in", "stand-in", Failure},
	QuorumBack:     {"quorum is back", "quorum", Failure},
	OwnsAgain:      {"owns again", "regained", Failure},
	LeaseRegained:  {"lease regained", "regained", Failure},
	KeptServing:    {"<word> kept serving", "regained", Failure},
	Fault:          {"fault of <word>", "fault", Planned},
	AddressesDown:  {"<word> has <word> of <word> addresses up", "fault", Planned},
	CannotAdd:      {"<word> can add <word> of <word> addresses", "fault", Planned},
	Witness:        {"<word> is a witness", "election", Failure},
	NotReady:       {"<word> is waiting for the first result of", "election", Failure},
	OwnedBefore:    {"<word> was the owner before the restart", "election", Failure},
	ServiceDown:    {"service <text> is down on <word>", "service", Planned},
	CheckFails:     {"check <word> fails on <word>", "service", Planned},
	Priority:       {"<word> has priority <word>, higher", "priority", Planned},
	Transfer:       {"requested with", "transfer", Planned},
	Drill:          {"drill", "drill", Planned},
	AnnounceTest:   {"announce test", "drill", Planned},
	Drain:          {"<word> is drained", "drain", Planned},
	Stop:           {"<word> is stopping", "stop", Planned},
	Leave:          {"<word> leaves the cluster", "stop", Planned},
	Outage:         {"outage: ", "other", Planned},
	VRRP:           {"VRRP: ", "other", Planned},
	Overlap:        {"two owners: ", "other", Planned},
	KeepalivedBack: {"fault of <word>: " + BackText, "fault", Planned},
	Restart:        {"restart: ", "other", Planned},
}

var placeholder = regexp.MustCompile(`<word>|<text>`)

// All returns every cause.
func All() (all []Cause) {
	for c := range table {
		all = append(all, Cause(c))
	}
	return all
}

// Text returns the first words of a reason, with the values in the order of the wording.
func (c Cause) Text(values ...string) (text string) {
	for i, part := range placeholder.Split(table[c].wording, -1) {
		if text += part; i < len(values) {
			text += values[i]
		}
	}
	return text
}

// Label returns the cause's value in the metrics. Similar causes share one.
func (c Cause) Label() string { return table[c].label }

// Kind returns the kind of a move with this cause.
func (c Cause) Kind() Kind { return table[c].kind }

// ByService reports whether a service or the cluster's check has caused the move.
func (c Cause) ByService() bool { return c == ServiceDown || c == CheckFails }
