package syserr

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestResourceExhaustionIsRecognized(t *testing.T) {
	for _, tt := range []struct {
		err           error
		is, processes bool
	}{
		{nil, false, false},
		{errors.New("too many open files"), false, false},
		{fmt.Errorf("make a pipe: %w", os.NewSyscallError("pipe2", syscall.EMFILE)), true, true},
		{&fs.PathError{Op: "open", Path: "/x", Err: syscall.ENFILE}, true, true},
		{syscall.ENOMEM, true, true},
		{&fs.PathError{Op: "fork/exec", Path: "/x", Err: syscall.EAGAIN}, false, true},
		{syscall.ENOENT, false, false},
		{syscall.EACCES, false, false},
	} {
		if got := ResourceExhausted(tt.err); got != tt.is {
			t.Errorf("ResourceExhausted(%v) = %v", tt.err, got)
		}
		if got := ProcessesExhausted(tt.err); got != tt.processes {
			t.Errorf("ProcessesExhausted(%v) = %v", tt.err, got)
		}
	}
}
