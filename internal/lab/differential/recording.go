package differential

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"time"
)

// This file writes what two builds must have in common if they behave alike. The world's mutex is held.

func (w *world) record(format string, args ...any) {
	if w.recording != nil {
		fmt.Fprintf(w.recording, "recorded %s %s\n", time.Now().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
	}
}

func (w *world) recordSequence(s Sequence) { w.record("sequence %v", s) }

func (w *world) recordOwner(node string, addr netip.Addr, answers bool) {
	if answers {
		w.record("%s answers for %v", node, addr)
	} else {
		w.record("%s is silent for %v", node, addr)
	}
}

// recordFrame keeps a checksum of the bytes, which is much shorter than an advertisement.
func (w *world) recordFrame(node, link string, f fields, frame []byte) {
	if w.recording == nil {
		return
	}
	verb := "advertises"
	if f.asked.IsValid() {
		verb = "asks for " + f.asked.String()
	} else if f.neighbor {
		verb = "announces"
	}
	w.record("%s %s on %s, CRC %08x", node, verb, link, crc32.ChecksumIEEE(frame))
}
