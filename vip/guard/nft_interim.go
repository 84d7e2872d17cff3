package guard

import (
	"cmp"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// interimSuffix ends the name of an instance's interim table. Instance names cannot contain a dot.
const interimSuffix = ".interim"

// takeOver replaces the table of an earlier process, on the same devices.
func (b *nftBackend) takeOver() error {
	devs := b.oldDevices()
	for index, name := range devs {
		b.links[index] = device{index: index, name: name}
	}
	return b.replace(devs)
}

// replace is rebuild for a table that is in use.
//
// The transaction is atomic, but a packet's path through two tables is not. A packet can pass the
// new table just before the commit and the old table just after it, and be checked by neither. So
// an interim table silences the addresses from before the replacement until after it.
func (b *nftBackend) replace(devs map[int]string) error {
	interim := &nftBackend{
		ns: b.ns, log: b.log, armed: b.armed, links: b.links, exempted: b.exempted,
		table: &nftables.Table{Family: b.table.Family, Name: b.table.Name + interimSuffix},
	}
	var err error
	if len(devs) == 0 || len(b.armed) == 0 {
		err = b.rebuild(devs)
	} else if err = interim.rebuild(devs); err == nil {
		awaitPackets()
		err = b.rebuild(devs)
		awaitPackets()
	}
	// Destroy it even if this call created none: a process that died here left its own.
	return cmp.Or(err, interim.destroy())
}

// membarrierGlobal is MEMBARRIER_CMD_GLOBAL of membarrier(2).
const membarrierGlobal = 1

// awaitPackets returns when all packets in flight have passed their hooks. Hooks run under RCU, and
// the system call waits for a grace period. If the call is refused (nohz_full, seccomp), a packet
// would still have to stall for a whole transaction to get through.
func awaitPackets() { _, _, _ = unix.Syscall(unix.SYS_MEMBARRIER, membarrierGlobal, 0, 0) }
