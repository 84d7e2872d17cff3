package wait

import "sync"

// A Mutex is for a lock that is held across network calls. Unlike with a sync.Mutex, virtual time
// passes while a goroutine waits for it, so a test cannot hang on it. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the mutex.
func (m *Mutex) Unlock() { <-m.held }
