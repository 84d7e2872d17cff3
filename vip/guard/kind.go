package guard

import (
	"fmt"
	"math"
	"time"
)

// A Kind names a mechanism, or a choice among mechanisms.
type Kind string

// Auto tries BPFTCX, BPFClsact, NFT and Lifetime, in that order. BPF tries the first two. Every
// other kind selects one mechanism, with no fallback.
const (
	Auto      Kind = "auto"
	BPF       Kind = "bpf"
	BPFTCX    Kind = "bpf-tcx"
	BPFClsact Kind = "bpf-clsact"
	NFT       Kind = "nft"
	Lifetime  Kind = "lifetime"
	Off       Kind = "off"
)

// Unbounded is the lateness of Off, which never silences an address. Arithmetic on it overflows.
const Unbounded = time.Duration(math.MaxInt64)

const (
	// backstopLifetime is the address lifetime used with a packet filter. The kernel removes the
	// address when the daemon has been dead this long.
	backstopLifetime = 30 * time.Second
	// soleLifetime is the address lifetime when it is the only guard. The kernel counts in seconds,
	// and 1 s would leave no time to refresh it.
	soleLifetime = 2 * time.Second
	// lifetimeSlack is the time the kernel may take to remove an expired address
	// (net/ipv4/devinet.c check_lifetime; up to 0.39 s seen on Linux 6.18).
	lifetimeSlack = time.Second
	// packetLateness is the lateness stated for packet filters. They check each packet as it
	// passes, so only packets that have already passed can still leave.
	packetLateness = time.Millisecond
)

// ParseKind parses a kind as written in the configuration file. The empty string means Auto.
func ParseKind(s string) (Kind, error) {
	switch k := Kind(s); k {
	case "":
		return Auto, nil
	case Auto, BPF, BPFTCX, BPFClsact, NFT, Lifetime, Off:
		return k, nil
	}
	return "", fmt.Errorf("guard %q is unknown; use auto, bpf, bpf-tcx, bpf-clsact, nft, lifetime or off", s)
}

// candidates returns the mechanisms to try for k, best first.
func (k Kind) candidates() []Kind {
	switch k {
	case "", Auto:
		return []Kind{BPFTCX, BPFClsact, NFT, Lifetime}
	case BPF:
		return []Kind{BPFTCX, BPFClsact}
	default:
		return []Kind{k}
	}
}

// lateness returns the longest time for which the kernel may go on answering
// after a deadline.
func (k Kind) lateness() time.Duration {
	switch k {
	case BPFTCX, BPFClsact, NFT:
		return packetLateness
	case Lifetime:
		return soleLifetime + lifetimeSlack
	default:
		return Unbounded
	}
}

// addressLifetime returns the valid lifetime that addresses must be given; 0 means unlimited.
func (k Kind) addressLifetime() time.Duration {
	switch k {
	case BPFTCX, BPFClsact, NFT:
		return backstopLifetime
	case Lifetime:
		return soleLifetime
	default:
		return 0
	}
}

// guarantee describes, for operators, what k guarantees.
func (k Kind) guarantee() string {
	switch k {
	case BPFTCX, BPFClsact:
		return "after the lease deadline the kernel drops every frame to the address and every frame claiming it, whatever the state of the daemon; frames queued before may still leave"
	case NFT:
		return "the kernel drops frames to and from the address some milliseconds before the lease deadline, whatever the state of the daemon, unless the nftables ruleset is flushed; time in system suspend is not counted"
	case Lifetime:
		return "the kernel removes the address within seconds after the lease deadline; until then two nodes may answer"
	default:
		return "none: a stopped or dead daemon leaves its addresses answering"
	}
}
