package wait

import "sync"

// A Subscriber is woken by a Signal. Notify must not block.
type Subscriber interface{ Notify() }

// A Token is a Subscriber for a loop that waits on a channel of capacity 1.
type Token chan struct{}

// Notify implements Subscriber.
func (t Token) Notify() { Notify(t) }

// A Signal says that a latest value may have changed. It carries no value: each subscriber reads
// the newest one in its own loop, so the writer need not know the readers. A Signal can subscribe
// to another. The zero value is ready, and a nil Signal does nothing.
type Signal struct {
	mu          sync.Mutex
	subscribers []Subscriber
}

// Subscribe adds a subscriber for as long as the Signal lives.
func (s *Signal) Subscribe(to Subscriber) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribers = append(s.subscribers, to)
}

// Notify wakes all subscribers. It never blocks.
func (s *Signal) Notify() {
	if s == nil {
		return
	}
	s.mu.Lock()
	all := s.subscribers
	s.mu.Unlock()
	for _, one := range all {
		one.Notify()
	}
}
