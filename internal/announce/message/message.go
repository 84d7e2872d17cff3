// Package message defines the protocol between the daemon and an announcer's driver. Each message
// is one JSON object on one line. Requests go to the driver's standard input, and answers come from
// its standard output. docs/announce.md describes the protocol for driver authors.
package message

import (
	"net/netip"
	"time"
)

// Version is the protocol version. A driver answers hello with its own version.
const Version = 1

// MaxLine is the maximum length of a line in bytes.
const MaxLine = 256 << 10

// A Verb says what is asked of a driver.
type Verb string

// Verbs. All but Lease are answered.
const (
	// Hello is the first request: it carries the settings.
	Hello Verb = "hello"
	// Preflight asks whether Ensure could succeed on this node. It changes nothing, and nodes that
	// are not the owner send it too.
	Preflight Verb = "preflight"
	// Observe asks where the network delivers the addresses now.
	Observe Verb = "observe"
	// Ensure asks the driver to move the addresses to this node, which owns them. It is repeated
	// and must be idempotent.
	Ensure Verb = "ensure"
	// Release reports a planned handover: this node has given the addresses up, and a successor is
	// requesting them.
	Release Verb = "release"
	// Lease reports when this node's lease on the group ends. After that time the driver must not
	// change the network for the group's addresses.
	Lease Verb = "lease"
)

// A Request is a message from the daemon to a driver. A later owner has a greater epoch.
type Request struct {
	Version int    `json:"version"`
	ID      uint64 `json:"id,omitempty"` // repeated in the answer
	Do      Verb   `json:"do"`
	Node    string `json:"node,omitempty"`
	// Group is the ownership group whose lease applies. Epoch is its Raft term.
	Group string `json:"group,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
	// LeaseEnd is when the lease ends, in seconds since boot as in /proc/uptime; 0: not owned.
	// LeaseMS is how much of it was left when the request was sent.
	LeaseEnd float64 `json:"lease_end"`
	LeaseMS  int64   `json:"lease_ms"`
	// DeadlineMS is how long the daemon waits for the answer before it kills the driver.
	DeadlineMS int64     `json:"deadline_ms,omitempty"`
	Instance   string    `json:"instance,omitempty"`
	Addresses  []Address `json:"addresses,omitempty"`
	Settings   *Settings `json:"settings,omitempty"` // with Hello
	// Beside, with a cloud's Preflight, has the addresses of the group's earlier instances. They come
	// to the same node, so they count against the provider's limits.
	Beside []Address `json:"beside,omitempty"`
}

// Until returns LeaseEnd on the boottime clock.
func (r Request) Until() time.Duration { return time.Duration(r.LeaseEnd * float64(time.Second)) }

// An Address is a virtual address that the driver moves.
type Address struct {
	Address netip.Addr `json:"address"`
	Length  int        `json:"length"` // prefix length in bits
	Device  string     `json:"device,omitempty"`
	// Words are the arguments that follow the announcer's name in the configuration.
	Words []string `json:"words,omitempty"`
}

// An Answer is a driver's response to a request.
type Answer struct {
	Version int    `json:"version,omitempty"` // with Hello
	ID      uint64 `json:"id"`
	OK      bool   `json:"ok"`
	// Here is true if the network delivers all the addresses to this node. Otherwise Holder is the
	// network's name for the machine that has them, or "" if that is unknown.
	Here   bool   `json:"here,omitempty"`
	Holder string `json:"holder,omitempty"`
	// Self, with Observe, has the names by which Holder refers to this machine on other nodes. It is optional.
	Self []string `json:"self,omitempty"`
	// Changed is true if Ensure had to change something.
	Changed bool `json:"changed,omitempty"`
	// Pending is true if the network has accepted all changes of Ensure, but their result cannot be
	// read now. The addresses count as delivered only once Observe finds them here.
	Pending bool `json:"pending,omitempty"`
	// Warning describes a problem that needs attention although the request succeeded, such as one
	// of two routers being unreachable.
	Warning string `json:"warning,omitempty"`
	// Loss, with a cloud's Preflight, says what a move would destroy at the provider. It is no error,
	// because a failover matters more. The commands that admit an address refuse it.
	Loss  string `json:"loss,omitempty"`
	Error *Error `json:"error,omitempty"`
}

// A Class tells the daemon how to handle an error.
type Class string

// Error classes. An unknown class counts as Retryable.
const (
	Retryable Class = "retryable" // retry
	Throttled Class = "throttled" // retry after a longer delay
	Conflict  Class = "conflict"  // observe again: another party made a change
	Auth      Class = "auth"      // needs other credentials or permissions
	Config    Class = "config"    // needs another configuration
	Expired   Class = "lease"     // the lease has ended
)

// Lasting reports whether a retry is useless until an operator changes something.
func (c Class) Lasting() bool { return c == Auth || c == Config }

// Passing reports whether the condition ends by itself, and would meet any other node too.
func (c Class) Passing() bool { return c == Conflict || c == Throttled }

// An Error says why a driver could not do what was asked.
type Error struct {
	Class Class  `json:"class"`
	Text  string `json:"text"`
	// RetryAfterMS is the delay that the network requests before a retry, or 0.
	RetryAfterMS int64 `json:"retry_after_ms,omitempty"`
	// Deleted is true if the network says that an address does not exist, so that it reaches no machine.
	Deleted bool `json:"deleted,omitempty"`
}

func (e *Error) Error() string { return e.Text }
