package guard

import "time"

// Drops counts the packets that the guard has dropped since it was opened. NFT reports only the
// total.
type Drops struct {
	Ingress uint64 `json:"ingress"`
	Egress  uint64 `json:"egress"`
	Total   uint64 `json:"total"`
}

// A Refusal records why a preferred mechanism could not be used.
type Refusal struct {
	Kind   Kind   `json:"kind"`
	Reason string `json:"reason"`
}

// InterfaceStatus describes the guard's attachment to one interface.
type InterfaceStatus struct {
	Index int    `json:"index"`
	Name  string `json:"name"`
	// Attached is true if the program was attached, and first in its chain, at the last check.
	Attached bool `json:"attached"`
	// Repairs counts how often another program removed or displaced the attachment.
	Repairs int `json:"repairs"`
	// Error is the reason why the guard is not attached.
	Error string `json:"error,omitempty"`
	// Unchecked is the error of the last check if that ran out of descriptors or memory, or "".
	// Attached then keeps its earlier value.
	Unchecked string `json:"unchecked,omitempty"`
}

// Status describes the guard for operators and metrics.
type Status struct {
	Kind     Kind   `json:"kind"`
	Instance string `json:"instance"`
	// PinDir is where tcx links are pinned.
	PinDir     string            `json:"pin_dir,omitempty"`
	Interfaces []InterfaceStatus `json:"interfaces"`
	// Checked is the time of the last complete check, on CLOCK_BOOTTIME.
	Checked time.Duration `json:"checked_since_boot_ns"`
	// Armed is the number of armed addresses. Inherited counts those that an earlier process left
	// and that are still on an interface; they are silent.
	Armed     int   `json:"armed"`
	Inherited int   `json:"inherited"`
	Drops     Drops `json:"drops"`
	// Repairs counts how often another program damaged the guard.
	Repairs int       `json:"repairs"`
	Refused []Refusal `json:"refused,omitempty"`
	// Lateness is the longest time for which the kernel may keep answering after a deadline. It is
	// Unbounded for Off.
	Lateness time.Duration `json:"lateness_ns"`
	// AddressLifetime is the valid lifetime that addresses must have; 0 means unlimited.
	AddressLifetime time.Duration `json:"address_lifetime_ns"`
	Guarantee       string        `json:"guarantee"`
	Clocksource     string        `json:"clocksource,omitempty"`
	Warnings        []string      `json:"warnings,omitempty"`
}
