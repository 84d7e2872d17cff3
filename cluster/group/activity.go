package group

import "sync"

// activity tracks the transfers and background calls that a group's shutdown must wait for. It
// also allows only one leadership transfer at a time.
type activity struct {
	// mu is taken before the fence's lock, never after it.
	mu           sync.Mutex
	transferring bool
	// closing is set at shutdown. No transfer or background function starts after that.
	closing bool

	transfers sync.WaitGroup // leadership transfers and their preparations
	calls     sync.WaitGroup // messages to peers
	ended     chan struct{}  // closed after Raft's shutdown; cancels the remaining calls
}

// background runs f in a goroutine that shutdown waits for. It returns false, without running f,
// if the group is closing.
func (a *activity) background(f func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closing {
		a.calls.Go(f)
	}
	return !a.closing
}

// beginPrepare registers the preparation of a transfer until end is called. It fails if the group
// is closing.
func (a *activity) beginPrepare() (end func(), ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closing {
		return nil, false
	}
	a.transfers.Add(1)
	return a.transfers.Done, true
}

// beginTransfer registers a transfer or step-down until end is called. It fails if another one is
// in progress, or if the group is closing.
func (a *activity) beginTransfer() (end func(), ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.transferring || a.closing {
		return nil, false
	}
	a.transferring = true
	a.transfers.Add(1)
	return func() {
		a.mu.Lock()
		a.transferring = false
		a.mu.Unlock()
		a.transfers.Done()
	}, true
}

// transferringDuring runs read while no transfer can begin or end, and reports whether one is in
// progress.
func (a *activity) transferringDuring(read func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	read()
	return a.transferring
}

// drainTransfers marks the group as closing and waits for the transfers in progress.
func (a *activity) drainTransfers() {
	a.mu.Lock()
	a.closing = true
	a.mu.Unlock()
	a.transfers.Wait()
}
