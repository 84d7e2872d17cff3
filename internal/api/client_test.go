package api

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestTimeoutErrorSaysHowLongItWaited: that of the caller, where it is shorter than the client's own.
func TestTimeoutErrorSaysHowLongItWaited(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sock")
	frozen, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	err = NewClient(path).Call(ctx, PathStatus, struct{}{}, &Status{})
	if !errors.Is(err, ErrNoAnswer) || strings.Contains(err.Error(), "within "+statusWithin.String()) {
		t.Errorf("after 200 ms: %v", err)
	}
}
