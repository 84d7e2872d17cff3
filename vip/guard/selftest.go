package guard

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// selfTestAddr is in the discard-only prefix (RFC 6666), so no real packet has it.
var selfTestAddr = netip.MustParseAddr("100::7661")

// selfTestFrame is an IPv6 frame to and from selfTestAddr.
func selfTestFrame() []byte {
	f := make([]byte, 14+40)
	binary.BigEndian.PutUint16(f[12:], unix.ETH_P_IPV6)
	f[14] = 6 << 4
	f[20] = 59 // no next header
	a := selfTestAddr.As16()
	copy(f[22:], a[:])
	copy(f[38:], a[:])
	return f
}

// A testRun runs a program once and returns an error unless the verdict is want.
type testRun func(what string, want uint32) error

func runs(p *ebpf.Program, name string) testRun {
	return func(what string, want uint32) error {
		got, err := p.Run(&ebpf.RunOptions{Data: selfTestFrame()})
		if err != nil {
			return fmt.Errorf("bpf: self-test: run program %s: %w", name, err)
		}
		if got != want {
			return fmt.Errorf("bpf: self-test: %s, program %s returned %d instead of %d (is this process in a time namespace?)", what, name, int32(got), int32(want))
		}
		return nil
	}
}

// selfTest runs the loaded programs on the real maps (BPF_PROG_TEST_RUN) to compare the kernel's
// clock with now. A daemon in a time namespace reads a different CLOCK_BOOTTIME than the kernel. If
// that went unnoticed, its leases would expire early or never.
func selfTest(m *gateMaps, progs [2]*program, now func() time.Duration) error {
	for _, dir := range []direction{ingress, egress} {
		run := runs(progs[dir].Program, dir.String())
		if err := run("address not armed", verdictPass); err != nil {
			return err
		}
		if err := m.put(selfTestAddr, slotSelfTest); err != nil {
			return err
		}
		if err := testDeadline(m, run, verdictDrop, now); err != nil {
			m.remove(selfTestAddr)
			return err
		}
		if err := m.remove(selfTestAddr); err != nil {
			return err
		}
	}
	return nil
}

// testSocket is selfTest for the socket filter.
func testSocket(m *gateMaps, now func() time.Duration) error {
	p, err := loadProgram(programPrefix+"test", ebpf.SocketFilter, socketProgram(m, slotSelfTest))
	if err != nil {
		return err
	}
	defer p.Close()
	return testDeadline(m, runs(p, "socket"), socketDrop, now)
}

// testDeadline checks that a program that uses the deadline of slotSelfTest drops packets after the
// deadline, and only then.
func testDeadline(m *gateMaps, run testRun, drop uint32, now func() time.Duration) error {
	defer m.setDeadline(slotSelfTest, 0)
	m.setDeadline(slotSelfTest, 0)
	if err := run("deadline 0", drop); err != nil {
		return err
	}
	m.setDeadline(slotSelfTest, now()-time.Microsecond)
	if err := run("deadline 1us ago", drop); err != nil {
		return err
	}
	// On a busy machine the run may start after the deadline. That proves nothing, so repeat it.
	const ahead, tries = 5 * time.Millisecond, 50
	for range tries {
		end := now() + ahead
		m.setDeadline(slotSelfTest, end)
		err := run("deadline 5ms ahead", verdictPass)
		if err == nil || now() < end {
			return err
		}
	}
	return fmt.Errorf("bpf: self-test: %d runs took longer than %v each", tries, ahead)
}
