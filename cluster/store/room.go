package store

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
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
	// leftFree is not taken for a log, because the other files need room too.
	leftFree = 1 << 20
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
	has, least := st.Blocks*statBlock, st.Size+leastLogRoom
	lacks := st.Size + min(st.Size, maxLogStep) + logRoom - has
	want := max(least, has+min(lacks, freeSpace(path)-leftFree))
	if has >= want {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := allocate(f, want); isNoSpace(err) && has < least {
		return allocate(f, least)
	}
	return nil
}

// freeSpace returns the free bytes of a file system, or the maximum if it does not say. Like df, it leaves
// out the blocks that only root may use.
func freeSpace(path string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil || st.Blocks == 0 {
		return math.MaxInt64
	}
	return int64(min(st.Bavail*uint64(st.Bsize), math.MaxInt64))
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
