package trial

import (
	"context"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A Commander has a command line. Command runs a command on a node, which has to succeed.
type Commander interface {
	Command(ctx context.Context, h *netlab.Host, args ...string) error
	// LongCommand is Command without a time limit.
	LongCommand(ctx context.Context, h *netlab.Host, args ...string) error
}

func (s *raftvip) Command(ctx context.Context, h *netlab.Host, args ...string) error {
	_, err := s.node(h).Must(ctx, args...)
	return err
}

func (s *raftvip) LongCommand(ctx context.Context, h *netlab.Host, args ...string) error {
	return s.node(h).RunLong(ctx, args...)
}
