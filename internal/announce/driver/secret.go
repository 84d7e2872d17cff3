package driver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// maxPrivate limits the size of a secret file and maxSecret its first line, in bytes.
const (
	maxPrivate = 1 << 20
	maxSecret  = 4096
)

// ReadSecret returns the first line of a file that passes the checks of ReadPrivate.
func ReadSecret(file string) (string, error) {
	b, err := ReadPrivate(file)
	if err != nil {
		return "", err
	}
	first, _, _ := bytes.Cut(b, []byte("\n"))
	line := strings.TrimSpace(string(first))
	switch {
	case line == "":
		return "", unread(file, errors.New("its first line is empty"))
	case len(line) > maxSecret:
		return "", unread(file, fmt.Errorf("its first line is longer than %d bytes", maxSecret))
	}
	return line, nil
}

// ReadPrivate reads a file that only root or this process's user can access. Its errors have class
// message.Config and never include the file's content.
func ReadPrivate(file string) ([]byte, error) {
	// Without O_NONBLOCK, opening a FIFO would block.
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, unread(file, bare(err))
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, unread(file, bare(err))
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	switch {
	case !info.Mode().IsRegular():
		return nil, unread(file, errors.New("it must be a regular file"))
	case owner != 0 && owner != os.Geteuid():
		return nil, unread(file, fmt.Errorf("it belongs to user %d; it must belong to root", owner))
	case info.Mode().Perm()&0o077 != 0:
		return nil, unread(file, fmt.Errorf("other users have access to it (mode %04o); it must have mode 0600", info.Mode().Perm()))
	}
	b, err := io.ReadAll(io.LimitReader(f, maxPrivate+1))
	switch {
	case err != nil:
		return nil, unread(file, bare(err))
	case len(b) > maxPrivate:
		return nil, unread(file, fmt.Errorf("it is longer than %d bytes", maxPrivate))
	}
	return b, nil
}

func unread(file string, err error) error {
	return &message.Error{Class: message.Config, Text: fmt.Sprintf("read credentials %s: %v", file, err)}
}

// bare strips the path from an os error, because the caller's message already has it.
func bare(err error) error {
	if p, ok := errors.AsType[*os.PathError](err); ok {
		return p.Err
	}
	return err
}
