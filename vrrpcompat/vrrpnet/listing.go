package vrrpnet

import "sync/atomic"

// A listing gives all routers one list of the addresses, until the kernel reports a change.
type listing struct {
	// current is false if the addresses may have changed since the last list began.
	current atomic.Bool
	all     []address
}

// outdate makes the next get list again. Any goroutine may call it, also during a get.
func (l *listing) outdate() { l.current.Store(false) }

// get returns the result of a call of list that began after the last outdate. A failure is not kept.
func (l *listing) get(list func() ([]address, error)) (_ []address, err error) {
	if !l.current.Swap(true) {
		if l.all, err = list(); err != nil {
			l.outdate()
		}
	}
	return l.all, err
}
