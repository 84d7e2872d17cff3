package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
)

// maxDetached is how many tcx links the kernel detaches in about a second: those of 32 interfaces. It waits for an
// RCU grace period for each, and holds its lock of the network configuration meanwhile, so concurrency does not help.
const maxDetached = 64

// clear ends the guard of a pin directory. With keepIdle, too many links stay attached and pass every packet.
func (p *pinDir) clear(keepIdle bool) error {
	if keepIdle {
		// Links that cannot be made idle are detached, however long that takes.
		if pins := p.linkPins(); len(pins) > maxDetached && makeIdle(pins) == nil {
			return p.unpinMaps()
		}
	}
	return errors.Join(removePinnedLinks(p.path, func(string) bool { return true }), p.remove())
}

func (p *pinDir) linkPins() (paths []string) {
	entries, _ := os.ReadDir(p.path) // removePinnedLinks reports the error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "link_") {
			paths = append(paths, filepath.Join(p.path, e.Name()))
		}
	}
	return paths
}

// makeIdle gives pinned links a program that does nothing. Replacing a program needs no grace period.
func makeIdle(pins []string) error {
	const next = -1 // TCX_NEXT
	idle, err := loadProgram(programPrefix+"idle", ebpf.SchedCLS, asm.Instructions{asm.Mov.Imm(asm.R0, next), asm.Return()})
	if err != nil {
		return err
	}
	defer idle.Close()
	for _, pin := range pins {
		lk, err := link.LoadPinnedLink(pin, nil)
		switch {
		case err != nil:
		case lk.Update(idle) == nil:
			err = lk.Close()
		default: // its device is gone
			err = dropLink(lk)
		}
		if err != nil {
			return fmt.Errorf("bpf: %s: %w", pin, err)
		}
	}
	return nil
}
