//go:build sim

package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// hungWithin bounds the move away from an owner whose disk hangs.
const hungWithin = time.Second

// A disk is the condition of a node's disk. The zero value is healthy.
type disk struct {
	sync     time.Duration
	readOnly bool
	// thawed is not nil while syncs hang, and is closed when that ends. With frozen, writes hang too.
	thawed chan struct{}
	frozen bool
	// room is not nil while the disk is full. It has the bytes that are allocated to each inode.
	room map[uint64]int64
}

func (d disk) healthy() bool { return d.sync == 0 && !d.readOnly && d.thawed == nil && d.room == nil }

func (n *node) setDisk(d disk) (heal func()) {
	n.disk = d
	return func() { n.disk = disk{} }
}

func (w *world) healDisks() {
	for _, n := range w.nodes {
		n.disk = disk{}
	}
}

func slowDisks(w *world, _ *node) func() {
	d := disk{sync: w.upTo(5 * time.Second >> w.r.IntN(4))}
	for _, n := range w.nodes {
		n.disk = d
	}
	return w.healDisks
}

// hangDisk may leave a write pending in each group that the node leads.
func hangDisk(w *world, n *node) func() {
	thawed := make(chan struct{})
	heal := n.setDisk(disk{thawed: thawed, frozen: w.r.IntN(2) == 0})
	if w.r.IntN(3) > 0 {
		n.beginWrites()
	}
	return func() { heal(); close(thawed) }
}

// beginWrites proposes an entry in each group, and does not wait for the result.
func (n *node) beginWrites() {
	for _, id := range n.Node().Groups() {
		if g := n.Node().Group(id); g != nil {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Millisecond)
			_ = g.Apply(ctx, state.Command{Note: &state.NoteCommand{}}) // that it is refused or lost does not matter
			cancel()
		}
	}
}

func fillDisk(w *world, n *node) func() {
	room := map[uint64]int64{}
	w.must(filepath.WalkDir(n.Dir, func(path string, _ fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &st)
		}
		room[st.Ino] = st.Blocks * 512
		return err
	}))
	return n.setDisk(disk{room: room})
}

// diskRounds demand that the addresses move in spite of the disks.
var diskRounds = []fault{
	{"hung disk, check in fault", true, leaveHungDisk(func(n *node) func() { return n.lose("backend") })},
	{"hung disk, check with a weight", false, leaveHungDisk(func(n *node) func() { n.penalty = uplinkWeight; return n.lose("uplink") })},
	{"hung disk, SIGTERM", true, leaveHungDisk(func(n *node) func() { n.Terminate(); return n.start })},
	{"all disks full", false, restartOnFullDisks},
}

// One of diskShare rounds is a diskRound.
const diskShare = 15

func (w *world) diskRound(choice []fault) {
	_, heal := w.begin(w.owner(vips[w.r.IntN(len(vips))]), choice)
	heal()
}

// leaveHungDisk returns a fault that makes an owner hand over while its disk hangs.
func leaveHungDisk(cause func(*node) (undo func())) func(*world, *node) func() {
	return func(w *world, n *node) func() {
		thaw := hangDisk(w, n)
		undo := cause(n)
		// Under "tiebreak owner" the third vote cannot leave that disk.
		if len(w.nodes) > 2 || w.mode() != state.TiebreakOwner {
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(heartbeat / 10) {
				w.await(hungWithin, w.fitNodesAnswer)
			}
			w.must(w.bestNodesAnswer())
		}
		time.Sleep(w.upTo(time.Second))
		return func() { thaw(); undo() }
	}
}

// restartOnFullDisks restarts each node in turn. The cluster must settle as it does with room.
func restartOnFullDisks(w *world, _ *node) func() {
	for _, n := range w.nodes {
		fillDisk(w, n)
	}
	for _, n := range w.nodes {
		n.Terminate()
		w.must(n.Wait())
		w.await(deafWithin, w.fitNodesAnswer)
		n.start()
		w.settle()
	}
	return w.healDisks
}

// hookDisks has hook called before each sync and each positioned write.
func hookDisks(hook func(fd int, sync bool) error) {
	if hook != nil {
		panic("the command sim replaces this line")
	}
}

// useDisk applies the condition of a node's disk to an operation on one of its files.
func (w *world) useDisk(fd int, sync bool) error {
	if !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.disk.healthy() }) {
		return nil
	}
	path, err := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	for _, n := range w.nodes {
		if err == nil && strings.HasPrefix(path, n.Dir) {
			return n.disk.use(fd, sync)
		}
	}
	return nil
}

func (d disk) use(fd int, sync bool) error {
	switch {
	case d.readOnly:
		return syscall.EROFS
	case d.thawed != nil && (sync || d.frozen):
		<-d.thawed
	case d.room != nil && d.hasOutgrown(fd):
		return syscall.ENOSPC
	case sync:
		time.Sleep(d.sync)
	}
	return nil
}

// hasOutgrown reports whether a file is longer than the room that it had when the disk filled up.
func (d disk) hasOutgrown(fd int) bool {
	var st syscall.Stat_t
	return syscall.Fstat(fd, &st) == nil && st.Mode&syscall.S_IFMT == syscall.S_IFREG && st.Size > d.room[st.Ino]
}
