package guard

import (
	"fmt"
	"sync"
)

// Numbers allocates group numbers, each to one gate at a time. Ownership groups and virtual routers
// share one pool. The zero value is ready to use, and the first number is 0.
type Numbers struct {
	mu    sync.Mutex
	taken [MaxGroups]bool
}

// Take allocates the lowest free number. It fails if all are in use.
func (n *Numbers) Take() (uint32, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, taken := range n.taken {
		if !taken {
			n.taken[i] = true
			return uint32(i), nil
		}
	}
	return 0, fmt.Errorf("the guard has no number left: at most %d ownership groups and instances with vrrp hybrid can exist in total", MaxGroups)
}

// Return frees a number. No address may still be armed for it, and its gate must not store another
// deadline. Closing the number's vip.Holding ensures both.
func (n *Numbers) Return(number uint32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.taken[number] = false
}
