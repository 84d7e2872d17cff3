// Package vip adds virtual IP addresses to Linux interfaces, announces them with gratuitous ARP and
// neighbour advertisements, and removes them again. It knows nothing about Raft. The caller says
// which addresses to own and until when.
//
// A [Keeper] is the address reconciler: one loop that makes the kernel match the wanted state. A
// [Holding] is one set of addresses in a Keeper, and [Holding.Set] gives it a wanted state. Each
// Holding has a [Gate], which carries its lease deadline. The Keeper adds and announces addresses
// only while the gate is valid. A [Guard], implemented by package vip/guard, makes the kernel
// enforce the same deadline even if the process hangs.
//
// A foreign copy is a listed address that other software has configured on the same interface. The
// Keeper never deletes one.
//
// Instants are durations since boot on CLOCK_BOOTTIME. Package viptest has a fake [Host], Guard and
// [Announcer] for tests. DESIGN.md explains the invariants.
//
// The stable names are those that docs/dev/embedding.md and the examples show: [OpenHost], [NewAnnouncer],
// [NewGate], [Gate] with Open, Renew, Shut, Term and Lease, [NewKeeper], [KeeperConfig] with Host,
// Announcer, Guard and Now, [Keeper] with Run and Hold, [Holding] with Set, Changed, Status and Release,
// the Addresses of that status and their method Up, [Wanted] with Own, Term and Addresses, and [Address]
// with Prefix and Link. All other names may change in any release.
package vip
