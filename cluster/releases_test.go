package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/testutil"
)

// TestSimultaneousReleasesShareOneMessage: a node that is deaf has one connection for it.
func TestSimultaneousReleasesShareOneMessage(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		var mu sync.Mutex
		sent := make(map[string][]int) // how many were in each message, by address
		refused := errors.New("refused")
		r := &releases{groups: func() int { return 0 }, send: func(_ context.Context, address, _ string, all []group.Release) error {
			time.Sleep(time.Second) // until it is given up
			mu.Lock()
			defer mu.Unlock()
			sent[address] = append(sent[address], len(all))
			return refused
		}}
		call := func(i int, address string) {
			if err := r.call(t.Context(), address, address, group.Release{Group: fmt.Sprint(i)}); !errors.Is(err, refused) {
				t.Errorf("group %d: %v", i, err)
			}
		}
		var calls sync.WaitGroup
		for i := range 16 {
			calls.Go(func() { call(i, "a") })
			calls.Go(func() { call(i, "b") })
			time.Sleep(gatherFor / 20)
		}
		calls.Wait()
		call(16, "a") // later: it does not wait for a batch that has gone
		if fmt.Sprint(sent) != "map[a:[16 1] b:[16]]" {
			t.Errorf("messages with %v releases", sent)
		}
	})
}
