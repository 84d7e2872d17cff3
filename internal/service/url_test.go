package service

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

type quotingManager struct {
	Manager
	requested string
}

func (m *quotingManager) Request(_ context.Context, url string) error {
	m.requested = url
	return errors.New(`Get "` + url + `": EOF`)
}

func TestQueryIsRequestedButNotShown(t *testing.T) {
	const url = "http://127.0.0.1/ready?key=HUSH"
	manager, w := new(quotingManager), &urlWatch{timeout: time.Second}
	tracker := &Tracker{Config: Config{Manager: manager, Owning: func() bool { return true }}}
	got := tracker.request(t.Context(), w, url, w.stateOf(url))
	if manager.requested != url || got.State != api.ServiceDown || strings.Contains(got.Name+got.Detail, "HUSH") {
		t.Errorf("%s was requested, and the state is %+v; want the whole URL, and a failure without the query", manager.requested, got)
	}
	w.state.Store(&urlResult{url, got})
	if other := w.stateOf(url + "2"); !other.Checking {
		t.Errorf("a URL with another query has the state %+v, want checking", other)
	}
}
