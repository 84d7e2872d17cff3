package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// A URL is requested every urlInterval, and every urlRetry while a change awaits confirmation.
	urlInterval, urlRetry = time.Second, 200 * time.Millisecond
	// The required URL has more time, because its failure can leave the addresses without an owner.
	checkTimeout, requireTimeout = time.Second, 3 * time.Second
	// reluctance is how long a result must last that would move the addresses: a failure on an owner, or a success
	// on a standby. A backend that fails or recovers for all nodes then moves nothing.
	reluctance = 500 * time.Millisecond
)

// A urlState is the state of one of the cluster's URLs on this node.
//
// A URL is checking, up or down. An up or down URL can also be doubted. step makes these transitions:
//
//	checking   -> up or down   The first result decides.
//	up or down -> doubted      A result contradicts the state.
//	doubted    -> same state   A result agrees with the state.
//	doubted    -> other state  Another result contradicts the state. A failure on an owner, or a success on a standby,
//	                           counts only once the doubt has lasted for reluctance.
//
// Invariants:
//   - Checking implies api.ServiceUp and no doubt. Only a change of the URL leads back to checking (stateOf).
//   - State is api.ServiceUp or api.ServiceDown. A URL that is down has a Detail, and the Cause api.ServiceFailed.
type urlState struct {
	// Service is named after the URL without its query.
	api.Service
	// doubted is when the first of the latest requests began that all contradict the state, or zero.
	doubted time.Time
}

func newURLState(url string) urlState {
	return urlState{Service: api.Service{Name: display.WithoutQuery(url), State: api.ServiceUp, Checking: true}}
}

// step takes the result of a request. failure is "" if it has passed. A single result changes no known state.
func (s urlState) step(failure string, began, now time.Time, owning bool) urlState {
	fails := failure != ""
	switch {
	case s.Checking:
		s.doubted = now
	case fails == (s.State == api.ServiceDown):
		return urlState{Service: s.Service}
	case s.doubted.IsZero():
		return urlState{s.Service, began}
	case fails == owning && now.Sub(s.doubted) < reluctance:
		return s
	}
	if fails {
		return urlState{Service: api.Service{
			Name: s.Name, State: api.ServiceDown, Since: now, Cause: api.ServiceFailed, Detail: failure, Unnoticed: now.Sub(s.doubted).Seconds(),
		}}
	}
	if !s.Checking { // a restart of the daemon does not make it new
		s.Since = now
	}
	s.State, s.Checking = api.ServiceUp, false
	return urlState{Service: s.Service}
}

// A urlWatch follows one setting that holds a URL.
type urlWatch struct {
	of      func(state.Settings) string
	timeout time.Duration
	state   atomic.Pointer[urlResult]
}

// A urlResult is a state with its whole URL.
type urlResult struct {
	url string
	urlState
}

func (w *urlWatch) stateOf(url string) urlState {
	if s := w.state.Load(); s != nil && s.url == url {
		return s.urlState
	}
	return newURLState(url)
}

func (t *Tracker) watchURL(ctx context.Context, w *urlWatch) {
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; {
		url := w.of(t.Cluster.LastKnownState().Settings)
		s := w.stateOf(url)
		next := s
		if s.Name != "" {
			next = t.request(ctx, w, url, s)
		}
		w.state.Store(&urlResult{url, next})
		if next.Service != s.Service {
			t.Changed.Notify()
			t.Log.Info("the cluster's check has a new result", "url", s.Name, "passes", next.State == api.ServiceUp, "reason", next.failure())
		}
		// Aligned requests let all nodes see a change of their backends at the same time.
		pause = wait.UntilAligned(urlInterval)
		if !next.doubted.IsZero() {
			pause = urlRetry
		}
	}
}

func (s urlState) failure() string {
	if s.State == api.ServiceDown {
		return s.Detail
	}
	return ""
}

func (t *Tracker) request(ctx context.Context, w *urlWatch, url string, s urlState) urlState {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	err := t.Manager.Request(bounded, url)
	if ctx.Err() != nil {
		return urlState{Service: s.Service}
	}
	return s.step(Failure(err), began, time.Now(), t.Owning())
}

// Failure says in a few words why a request has failed, or returns "" for nil.
func Failure(err error) string {
	if status, ok := errors.AsType[urlcheck.StatusError](err); ok {
		return fmt.Sprintf("status %d", int(status))
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	}
	return fmt.Sprintf("%.200s", display.WithoutQueries(err.Error()))
}

// CheckFailsFor returns the time since the failure of the cluster's check was confirmed, or 0 while it passes.
func (t *Tracker) CheckFailsFor() time.Duration {
	if t == nil {
		return 0
	}
	if s := t.checked.stateOf(t.Cluster.LastKnownState().Settings.Check); s.State == api.ServiceDown {
		return time.Since(s.Since)
	}
	return 0
}

// Required returns the result of the cluster's required URL, if it has one.
func (t *Tracker) Required() (_ check.Term, has bool) {
	if t == nil {
		return check.Term{}, false
	}
	s := t.required.stateOf(t.Cluster.LastKnownState().Settings.Require)
	term := check.Term{Kind: check.KindURL, Name: s.Name, SelectsOwner: true, Known: !s.Checking, Since: s.Since.Round(0)}
	switch {
	case s.State == api.ServiceDown:
		term.Detail = "failed (" + s.Detail + ")"
	case term.Known:
		term.OK, term.Detail = true, "succeeded"
	}
	return term, s.Name != ""
}

// Request implements Manager. No certificate names the loopback, so none is verified.
func (Systemd) Request(ctx context.Context, url string) error {
	dialer := net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(address); err != nil || !to.Addr().IsLoopback() { // "localhost" can resolve to anything
			return fmt.Errorf("%s is not on the loopback", address)
		}
		return nil
	}}
	return urlcheck.Checker{Dial: dialer.DialContext, Insecure: true}.Check(ctx, url)
}
