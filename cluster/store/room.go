package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// This file lets a node work on a full disk. All that an election, a move or a start writes goes to
// blocks that the node already has.

const (
	// logRoom is allocated beyond the next size of a log file. bbolt doubles a file, but adds at most maxLogStep.
	logRoom, maxLogStep = 4 << 20, 16 << 20
	// leastLogRoom is what a failover may need.
	leastLogRoom = 64 << 10
	// cacheRoom is allocated for each of the two files of the cache.
	cacheRoom = 64 << 10
	// statBlock is the unit of Stat_t.Blocks.
	statBlock = 512
)

func isNoSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// allocate gives a file blocks for size bytes. Its length and content do not change.
func allocate(f *os.File, size int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
}

// reserveLog allocates room for a log file to grow. It fails if the room is used up and the disk has no
// more. A file system that cannot allocate ahead is no error.
func reserveLog(path string) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	has, want := st.Blocks*statBlock, st.Size+min(st.Size, maxLogStep)+logRoom
	if has >= want {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	least := st.Size + leastLogRoom
	if !isNoSpace(allocate(f, want)) || has >= least {
		return nil
	}
	return allocate(f, least)
}

// isFull reports whether the file system of dir could not renew a log's room. Like df, it leaves out
// the blocks that only root may use.
func isFull(dir string) bool {
	var st unix.Statfs_t
	hasSize := unix.Statfs(dir, &st) == nil && st.Blocks > 0
	return hasSize && st.Bavail*uint64(st.Bsize) < logRoom
}

// overwrite replaces the text in a file, and pads it with spaces. Truncating the file would free its blocks.
func overwrite(f *os.File, text []byte) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	padded := bytes.Repeat([]byte{' '}, max(int(info.Size()), len(text)))
	copy(padded, text)
	_, err = f.WriteAt(padded, 0)
	return err
}

// swapIn replaces a file as a whole, and keeps the old one as the temporary file of the next call.
// The caller syncs the directory.
func swapIn(path string, text []byte) error {
	spare := path + ".new"
	f, err := os.OpenFile(spare, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_ = allocate(f, cacheRoom) // the write shows whether the file has enough
	if err := errors.Join(overwrite(f, text), f.Sync(), f.Close()); err != nil {
		return err
	}
	if unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE) == nil {
		return nil
	}
	return os.Rename(spare, path) // there is no old file, or the file system cannot exchange two
}
