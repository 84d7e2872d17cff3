package reporting

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/monitor/metrics"
	"github.com/raftvip/raftvip/internal/monitor/statuspage"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// hung is how long an ownership loop may stand still before the daemon counts as hung. The loop
// runs at least once a second.
const hung = 10 * time.Second

// maxPageConns keeps unauthenticated clients of metrics_listen from using up the daemon's file
// descriptors.
const maxPageConns = 256

// Page returns the read-only HTTP handler: metrics, the status page and the monitoring endpoints.
func (o *Observers) Page() http.Handler {
	s := statuspage.Source{
		Status: o.publicStatus, History: func() []api.Move { return public(o.Server.History.Moves()) }, Alive: func() error { return nil },
		Changed: func() <-chan struct{} { return nil }, Outages: &o.outages,
	}
	if o.Node != nil {
		s.Changed, s.Alive = o.Node.Changed, o.alive
	}
	s.Metrics = metrics.Handler(metrics.Source{Status: s.Status, History: s.History, Instances: o.scrapedInstances, Timings: o.Timings.Timings})
	return statuspage.Handler(s)
}

func (o *Observers) publicStatus() api.Status { return public(o.Server.Status.Here()) }

// public omits what may hold a password, because the page needs no login: the output of commands, and the queries of URLs.
func public[T any](v T) T {
	return display.Rewritten(v, func(field, text string) string {
		if field == "Output" {
			return ""
		}
		return script.WithoutOutput(display.WithoutQueries(text))
	})
}

// Timings collect durations from the daemon's parts. They are created before those parts, and so
// before the Observers.
type Timings struct{ *metrics.Timings }

// NewTimings returns empty timings.
func NewTimings() Timings { return Timings{metrics.NewTimings()} }

func (o *Observers) scrapedInstances(api.Status) (all []metrics.Instance) {
	for _, in := range o.instances(o.snapshot()) {
		all = append(all, metrics.Instance{File: in.File, State: in.State(), Became: in.Transition.Became, Left: in.Transition.Left, VRRP: in.VRRP})
	}
	return all
}

func (o *Observers) alive() error {
	for _, t := range o.Runners.All() {
		if since := boottime.Now() - t.Owner.View().LastIteration; since > hung {
			return fmt.Errorf("the ownership loop of group %s has not run for %s", o.Node.GroupName(t.ID), since.Round(time.Second))
		}
	}
	return nil
}

// ServePage serves Page at address until ctx ends. It retries if it cannot listen, because
// that is no reason to stop owning addresses.
func (o *Observers) ServePage(ctx context.Context, address string, listen func(string) (net.Listener, error)) {
	var watching sync.WaitGroup
	defer watching.Wait()
	if address != "" && o.Node != nil {
		watching.Go(func() { o.watchOutages(ctx) })
	}
	for pause := time.Second; address != "" && ctx.Err() == nil; pause = backoff.Next(pause, time.Second, time.Minute) {
		ln, err := listen(address)
		if err == nil {
			o.Log.Info("serving metrics and the status page", "listen", ln.Addr().String())
			err = api.Serve(ctx, netutil.LimitListener(ln, maxPageConns), o.Page())
		}
		if err != nil {
			o.Log.Warn("cannot serve metrics and the status page; retrying", "listen", address, "error", err, "again_in", pause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	<-ctx.Done()
}

// watchOutages feeds the page's timeline until ctx ends, whether or not the page is open.
func (o *Observers) watchOutages(ctx context.Context) {
	const soonest, latest = time.Second, 5 * time.Second
	for ctx.Err() == nil {
		changed := o.Node.Changed()
		o.outages.Note(o.publicStatus(), time.Now())
		wait.Sleep(ctx, soonest)
		select {
		case <-changed:
		case <-time.After(latest - soonest):
		case <-ctx.Done():
		}
	}
}
