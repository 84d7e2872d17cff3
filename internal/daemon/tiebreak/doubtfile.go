package tiebreak

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"

	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/wait"
)

// doubtsFile is in the data directory.
const doubtsFile = "doubts.json"

// A doubtFile has the open doubts by group ID, because a node may restart before it meets its peer.
// Nothing waits for its disk.
type doubtFile struct {
	path   string
	log    *slog.Logger
	writer wait.Background
}

func (f *doubtFile) load() map[string]routed.Doubt {
	var stored map[string]routed.Doubt
	text, err := os.ReadFile(f.path)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("cannot read whether this node has owned without its peer", "file", f.path, "error", err,
			"hint", "check where the provider delivers the addresses")
	}
	doubts := make(map[string]routed.Doubt)
	maps.Copy(doubts, stored)
	return doubts
}

func (f *doubtFile) save(doubts map[string]routed.Doubt) {
	open := maps.Clone(doubts)
	maps.DeleteFunc(open, func(_ string, d routed.Doubt) bool { return !d.Open })
	f.writer.Start(func() error {
		text, err := json.Marshal(open)
		if err == nil {
			err = atomicfile.WriteDurably(f.path, text, 0o600)
		}
		if err != nil {
			f.log.Warn("cannot record whether this node has owned without its peer", "file", f.path, "error", err)
		}
		return err
	})
}

func (f *doubtFile) flush() { _ = f.writer.Wait(savedWithin) } // save logs its errors
