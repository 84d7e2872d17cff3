// Package guard makes the Linux kernel stop answering for a virtual IP address when a lease
// expires. The kernel enforces the deadline by itself, so the address goes silent even if the
// process is stopped, killed, starved or swapped out.
//
// [Open] selects a mechanism by attaching and testing it: eBPF at tcx with a pinned link, eBPF at
// clsact, nftables, or the lifetime of the address. [Guard.Arm] puts addresses under the deadline
// of a numbered group, [Guard.SetDeadline] moves that deadline, and [Guard.Disarm] stops guarding
// the addresses.
//
// An armed address "answers" while its group's deadline is in the future. After the deadline it is
// "silent" or "shut": it is still configured, but the kernel drops its packets.
//
// DESIGN.md gives the reasons for the design and lists what the guard does not cover.
//
// The stable names are those that docs/dev/embedding.md and the examples show: [Open], [Options.Kind],
// [BPF], [Guard] with Arm, Disarm, SetDeadline, Settle, Lateness and Close, and [Numbers] with Take and
// Return. All other names may change in any release.
package guard
