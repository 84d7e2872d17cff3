package reports

import (
	"context"
	"log/slog"
	"testing"

	"github.com/raftvip/raftvip/internal/transport/port"
)

// The leader would otherwise decide by the old report until the next second.
func TestReportThatDoesNotArriveIsDueAgain(t *testing.T) {
	client := new(port.Port).Client()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var failure error
	e := New(Options{Self: "a", Client: client, Log: slog.New(slog.DiscardHandler), Failed: func(err error) { failure = err }})
	if heard := e.sendReport(ended, Report{}, "b", "b:7355"); heard || failure == nil {
		t.Errorf("sendReport = %t after the error %v, want false after an error", heard, failure)
	}
}
