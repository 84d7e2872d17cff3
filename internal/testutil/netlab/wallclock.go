package netlab

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// steppedClock is clock_gettime(2) for amd64 that adds the eight bytes after it to the seconds of
// CLOCK_REALTIME.
var steppedClock = []byte{
	0xb8, 0xe4, 0, 0, 0, // mov $SYS_clock_gettime, %eax
	0x0f, 0x05, // syscall
	0x85, 0xff, // test %edi, %edi
	0x75, 0x0a, // jnz to the ret
	0x48, 0x8b, 0x15, 0x06, 0, 0, 0, // mov 6(%rip), %rdx
	0x48, 0x01, 0x16, // add %rdx, (%rsi)
	0xc3, // ret
	0, 0, // the seconds are aligned
}

// StepClock sets the wall clock of a running Go program ahead by whole seconds, or back, until undo
// is called. The kernel's clock, that of other processes, and the times of files stay as they are.
// It returns errors.ErrUnsupported on other processors than amd64.
//
// No namespace has a wall clock of its own. Go reads the time through one pointer into the vDSO,
// which is turned to steppedClock; that takes the place of the vDSO's ELF header, which a program
// reads only when it starts.
func (p *Proc) StepClock(by time.Duration) (undo func() error, err error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("step the clock of %s on %s: %w", p.name, runtime.GOARCH, errors.ErrUnsupported)
	}
	vdso, pointer, was, err := clockPointer(p.Pid())
	if err != nil {
		return nil, fmt.Errorf("step the clock of %s: %w", p.name, err)
	}
	word := func(v uint64) []byte { return binary.NativeEndian.AppendUint64(nil, v) }
	if err := poke(p.Pid(), vdso, slices.Concat(steppedClock, word(uint64(by/time.Second)))); err != nil {
		return nil, fmt.Errorf("step the clock of %s: %w", p.name, err)
	}
	// The kernel may copy the pointer byte by byte.
	point := func(to uint64) error {
		return errors.Join(p.Stop(), poke(p.Pid(), pointer, word(to)), p.Cont())
	}
	return func() error { return point(was) }, point(vdso)
}

// clockPointer returns where a process has its vDSO, where Go's runtime keeps the address of
// clock_gettime, and that address.
func clockPointer(pid int) (vdso, pointer, value uint64, err error) {
	// The ELF header of the other process may be overwritten already.
	own, err := mappingsOf(os.Getpid())
	if err != nil {
		return 0, 0, 0, err
	}
	image, err := peek(os.Getpid(), own["[vdso]"])
	if err != nil {
		return 0, 0, 0, err
	}
	offset, err := symbolIn(image, "__vdso_clock_gettime")
	if err != nil {
		return 0, 0, 0, err
	}
	theirs, err := mappingsOf(pid)
	if err != nil {
		return 0, 0, 0, err
	}
	program, err := elf.Open(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return 0, 0, 0, err
	}
	defer program.Close()
	section := program.Section(".noptrbss") // a program may have no symbols
	if section == nil || program.Type != elf.ET_EXEC {
		return 0, 0, 0, errors.New("it is no Go program with fixed addresses")
	}
	variables, err := peek(pid, span{section.Addr, section.Addr + section.Size})
	if err != nil {
		return 0, 0, 0, err
	}
	vdso = theirs["[vdso]"].from
	at := bytes.Index(variables, binary.NativeEndian.AppendUint64(nil, vdso+offset))
	if at < 0 {
		return 0, 0, 0, errors.New("it does not read the time through the vDSO, or its clock is stepped already")
	}
	return vdso, section.Addr + uint64(at), vdso + offset, nil
}

func symbolIn(image []byte, name string) (offset uint64, err error) {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, err
	}
	symbols, err := f.DynamicSymbols()
	if i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == name }); i >= 0 {
		return symbols[i].Value, nil
	}
	return 0, errors.Join(fmt.Errorf("the vDSO has no %s", name), err)
}

// A span is the addresses from one up to before another.
type span struct{ from, to uint64 }

// mappingsOf returns the mappings of a process by their names in proc_pid_maps(5).
func mappingsOf(pid int) (map[string]span, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	all := make(map[string]span)
	for line := range strings.Lines(string(text)) {
		var s span
		if _, err := fmt.Sscanf(line, "%x-%x", &s.from, &s.to); err != nil {
			return nil, fmt.Errorf("mapping %q: %w", line, err)
		}
		fields := strings.Fields(line)
		all[fields[len(fields)-1]] = s
	}
	return all, err
}

func peek(pid int, s span) ([]byte, error) {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return nil, err
	}
	defer memory.Close()
	return io.ReadAll(io.NewSectionReader(memory, int64(s.from), int64(s.to-s.from)))
}

func poke(pid int, address uint64, b []byte) error {
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = memory.WriteAt(b, int64(address))
	return errors.Join(err, memory.Close())
}
