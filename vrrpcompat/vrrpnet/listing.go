package vrrpnet

import (
	"sync"
	"sync/atomic"
)

// A listing gives callers that wait together one list of the addresses.
type listing struct {
	// begun counts the lists that were begun.
	begun atomic.Uint64

	mu  sync.Mutex
	all []address
	err error
}

// get returns the result of a call of list that began after the call of get. So it is as new as a list of the caller's own.
func (l *listing) get(list func() ([]address, error)) ([]address, error) {
	before := l.begun.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.begun.Load() == before {
		l.begun.Add(1)
		l.all, l.err = list()
	}
	return l.all, l.err
}
