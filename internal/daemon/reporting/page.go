package reporting

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/monitor/metrics"
	"github.com/raftvip/raftvip/internal/monitor/statuspage"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// hung is how long a loop that owns may not turn before the daemon counts as hung: it
// turns at least each second.
const hung = 10 * time.Second

// maxPageConns keeps strangers on metrics_listen from using up the daemon's file descriptors.
const maxPageConns = 256

// Page shows this node to those who may look only: metrics, the status page, and answers
// for monitoring.
func (o *Observers) Page() http.Handler {
	s := statuspage.Source{
		Status: o.Server.StatusHere, History: o.Server.History, Alive: func() error { return nil },
		Changed: func() <-chan struct{} { return nil }, Leases: o.Server.LeasesLeft,
	}
	if o.Node != nil {
		s.Changed, s.Alive = o.Node.Changed, o.alive
	}
	s.Metrics = metrics.Handler(metrics.Source{Status: s.Status, History: s.History, Instances: o.scrapedInstances, Timings: o.Timings.Timings})
	return statuspage.Handler(s)
}

// Timings take what the parts of the daemon measure. They are made before those parts, and so
// before the Observers.
type Timings struct{ *metrics.Timings }

// NewTimings returns empty ones.
func NewTimings() Timings { return Timings{metrics.NewTimings()} }

func (o *Observers) scrapedInstances(st api.Status) (all []metrics.Instance) {
	for _, in := range o.instances(st) {
		all = append(all, metrics.Instance{File: in.File, State: in.State(), Became: in.Transition.Became, Left: in.Transition.Left, VRRP: in.VRRP})
	}
	return all
}

func (o *Observers) alive() error {
	for _, t := range o.Seats.All() {
		if since := boottime.Now() - t.Owner.View().LastTurn; since > hung {
			return fmt.Errorf("the loop of group %s has not turned for %s", o.Node.GroupName(t.ID), since.Round(time.Second))
		}
	}
	return nil
}

// ServePage serves it on metrics_listen until ctx ends. That the address cannot be had,
// or not yet, is no reason to own nothing.
func (o *Observers) ServePage(ctx context.Context) {
	address := o.Listen
	for pause := time.Second; address != "" && ctx.Err() == nil; pause = min(2*pause, time.Minute) {
		ln, err := net.Listen("tcp", address)
		if err == nil {
			o.Log.Info("metrics and status page", "listen", ln.Addr().String())
			err = api.Serve(ctx, netutil.LimitListener(ln, maxPageConns), o.Page())
		}
		if err != nil {
			o.Log.Warn("no metrics and status page now", "listen", address, "error", err, "again_in", pause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	<-ctx.Done()
}
