package vrrpnet

import "sync/atomic"

// A listing gives all routers one list of the addresses, until the kernel reports a change.
type listing struct {
	// begun counts the lists that were begun.
	begun atomic.Uint64
	// current is false if the addresses may have changed since the last list began.
	current atomic.Bool
	all     []address
	err     error
}

// outdate says that the addresses may have changed. Any goroutine may call it, also during a get.
func (l *listing) outdate() { l.current.Store(false) }

// get returns the result of a call of list. asked is the value of begun when the caller began to wait for its turn.
// A list begun since then is as new as one of the caller's own, so the callers that wait together share it even while changes go on.
func (l *listing) get(asked uint64, list func() ([]address, error)) ([]address, error) {
	if l.begun.Load() == asked && !l.current.Swap(true) {
		l.begun.Add(1)
		if l.all, l.err = list(); l.err != nil {
			l.outdate()
		}
	}
	return l.all, l.err
}
