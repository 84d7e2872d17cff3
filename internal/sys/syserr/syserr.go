// Package syserr recognises errors caused by resource exhaustion in this machine or process. Such
// an error says nothing about the operation that failed.
package syserr

import (
	"errors"
	"syscall"
)

// ResourceExhausted tells whether err says that descriptors, memory or processes have run out: the
// same attempt may succeed a moment later, with nothing changed.
func ResourceExhausted(err error) bool {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// ProcessesExhausted is like ResourceExhausted for starting a program, where EAGAIN means that the
// process limit is reached (fork(2), execve(2)).
func ProcessesExhausted(err error) bool {
	return ResourceExhausted(err) || errors.Is(err, syscall.EAGAIN)
}
