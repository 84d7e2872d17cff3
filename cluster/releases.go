package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// Releases are collected for gatherFor, plus gatherEach per ownership group, so that one message
// carries them all. A node that stops receiving loses the leases of all its groups at once, and
// needs about gatherEach to process each.
const (
	gatherFor  = 2 * time.Millisecond
	gatherEach = time.Millisecond
)

// releases sends the releases of several groups to a member in one message. A node that receives
// nothing cannot open a connection, and has only one idle one. With a message per group, only one
// group would be released, and the voters of the others would keep their promises.
type releases struct {
	send func(ctx context.Context, id, address string, all []group.Release) error
	// groups returns the number of ownership groups, without the default group.
	groups func() int

	mu   sync.Mutex
	open map[string]*releaseBatch // batches being collected, by node ID
}

type releaseBatch struct {
	all  []group.Release
	sent chan struct{} // closed when err is set
	err  error
}

// call returns when the member has replied, or when the call that started the batch has ended. No
// part of the batch is sent after that.
func (s *releases) call(ctx context.Context, id, address string, r group.Release) error {
	s.mu.Lock()
	b, first := s.open[id], false
	if b == nil {
		b, first = &releaseBatch{sent: make(chan struct{})}, true
		if s.open == nil {
			s.open = make(map[string]*releaseBatch)
		}
		s.open[id] = b
	}
	b.all = append(b.all, r)
	s.mu.Unlock()
	if !first {
		<-b.sent
		return b.err
	}
	time.Sleep(gatherFor + time.Duration(s.groups())*gatherEach)
	s.mu.Lock()
	delete(s.open, id)
	s.mu.Unlock()
	b.err = s.send(ctx, id, address, b.all)
	close(b.sent)
	return b.err
}

// A spareClient keeps one connection to each member for releases.
type spareClient struct {
	client *port.Client
	lost   atomic.Bool // a call has failed or connections were closed, so keepWarm must reconnect
}

// needsSpare reports whether releases need their own connections. The owner of a non-default group
// reports the end of its lease to another node. If the owner receives nothing, that report would
// block the idle connection just before the releases need it.
func (n *Node) needsSpare() bool { return len(n.State().Groups) > 0 && !n.opts.Identity.Witness }

func (n *Node) sendReleases(ctx context.Context, id, address string, all []group.Release) error {
	client := n.client
	if n.needsSpare() {
		client = n.spare.client
	}
	err := client.CallNode(ctx, id, address, pathReleases, all, nil)
	if err != nil {
		n.spare.lost.Store(true)
	}
	return err
}

func (n *Node) handleReleases(ctx context.Context, all []group.Release) (any, error) {
	var errs []error
	for _, r := range all {
		_, err := n.handleRelease(ctx, r)
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
