package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/register"
)

// A share is a directory on a mounted file share. Its system calls cannot be cancelled; if they
// hang, the daemon replaces the driver.
type share struct {
	dir     string
	scratch *scratch
}

// Run implements register.Store. The kernel keeps the connection.
func (share) Run(context.Context) error { return nil }

// open opens the directory of the cells. That makes an NFS client revalidate the directory, and so
// forget that a cell was absent. The owner of the share cannot redirect it with a symbolic link.
func (s share) open(create bool) (*os.Root, error) {
	parent, err := os.OpenRoot(s.dir)
	if err != nil {
		// Not wrapped: a missing share must not look like an absent cell.
		return nil, fmt.Errorf("%v; mount the share and create the directory", err)
	}
	defer parent.Close()
	cells, err := parent.OpenRoot(cellDirectory)
	if !create || !errors.Is(err, fs.ErrNotExist) {
		return cells, err
	}
	if err := parent.Mkdir(cellDirectory, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err := syncDirectory(parent); err != nil {
		return nil, err
	}
	return parent.OpenRoot(cellDirectory)
}

// Create implements register.Store.
func (s share) Create(_ context.Context, cell, value string) (bool, error) {
	cells, err := s.open(true)
	if err != nil {
		return false, s.explain(err)
	}
	defer cells.Close()
	draft := draftName()
	f, err := cells.OpenFile(draft, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return false, s.explain(err)
	}
	defer cells.Remove(draft) // a draft that stays behind is harmless
	defer f.Close()
	_, err = f.Write(register.Encode(value))
	if err := cmp.Or(err, f.Sync()); err != nil {
		return false, fmt.Errorf("write a file: %w", bare(err))
	}
	// NFS can report an error for a link that it has made, when the request is retransmitted.
	switch err := cells.Link(draft, fileName(cell)); {
	case err == nil || sameFile(cells, draft, fileName(cell)):
		if old, ok := s.scratch.replaced(cell); ok {
			defer cells.Remove(old) // as harmless as a draft
		}
		showChange(cells)
		// An SMB client sends nothing for the sync of a directory, so the linked file is synced too.
		return true, cmp.Or(f.Sync(), syncDirectory(cells))
	case errors.Is(err, fs.ErrExist):
		return false, nil
	default:
		return false, fmt.Errorf("link a file: %w; the share must support hard links", bare(err))
	}
}

// Read implements register.Store.
func (s share) Read(_ context.Context, cell string) (string, bool, error) {
	content, err := s.read(fileName(cell))
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	if err != nil {
		return "", false, s.explain(err)
	}
	value, err := register.Decode(content)
	return value, true, err
}

func (s share) read(name string) ([]byte, error) {
	cells, err := s.open(false)
	if err != nil {
		return nil, err
	}
	defer cells.Close()
	f, err := cells.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, register.MaxContent+1))
	// The cell's creator may have ended between its link and its sync.
	return content, cmp.Or(err, syncDirectory(cells))
}

func (s share) explain(err error) error {
	dir := filepath.Join(s.dir, cellDirectory)
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%s is read-only; mount the share read-write, and outside /home, /root and /usr, which raftvip.service protects", dir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s: permission denied; give the directory to the user that the server maps root to, usually nobody", dir)
	}
	return bare(err)
}

// showChange touches a directory until its change time advances. An NFSv3 client remembers an absent
// name while that time stays the same, and a server's clock may tick only every 10 ms. A failure
// only delays the other node's view: a create always asks the server.
func showChange(dir *os.Root) {
	changed := func() (t syscall.Timespec) {
		if info, err := dir.Stat("."); err == nil {
			t = info.Sys().(*syscall.Stat_t).Ctim
		}
		return t
	}
	linked := changed()
	for range 12 {
		if dir.Chtimes(".", time.Time{}, time.Now()) != nil || changed() != linked {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func sameFile(dir *os.Root, a, b string) bool {
	first, errA := dir.Lstat(a)
	second, errB := dir.Lstat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

func syncDirectory(dir *os.Root) error {
	f, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer f.Close()
	// Some network file systems have no sync for directories, whose changes they do not cache.
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}
