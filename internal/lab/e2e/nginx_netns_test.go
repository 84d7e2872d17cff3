//go:build nightly

package e2e

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestAddressFollowsNginx uses Debian's unit and default site.
func TestAddressFollowsNginx(t *testing.T) {
	start := func(ctx context.Context, m *netlab.Machine) error {
		_, err := m.Must(ctx, "systemctl enable --quiet --now nginx")
		return err
	}
	// nginx closes an idle connection without announcing that in a response.
	followsService(t, "nginx", start, func(err error) bool { return err == nil || errors.Is(err, io.ErrUnexpectedEOF) })
}
