package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// maxRestartWait is the target for a new client while HAProxy restarts on a large host.
const maxRestartWait = 150 * time.Millisecond

// inFront undoes behindProxy. The tracked HAProxy keeps its port, so that no node reports it as closed.
const inFront = `sed -i '/bind /a\    bind :80' /etc/haproxy/haproxy.cfg && systemctl reload haproxy && systemctl stop proxy`

// A tablesRestart is one restart of HAProxy, with the default time for draining.
type tablesRestart struct {
	phase
	Lapses int `json:"lapses"`
	// LeftOpen counts the idle clients that were not told.
	LeftOpen int `json:"left_open"`
	// Timeout is heartbeat_timeout afterwards.
	Timeout time.Duration `json:"heartbeat_timeout_ns"`
}

func (r *tablesRestart) measure(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine, host smallHost) error {
	for _, m := range machines {
		if _, err := m.Must(ctx, inFront); err != nil {
			return err
		}
	}
	owner, err := (&serviceEvent{by: host}).settled(ctx, lab, machines)
	if err != nil {
		return err
	}
	open := host.tables.Connections
	return e2e.WithIdleClients(ctx, lab, owner, serviceVIP, open, func(idle *e2e.IdleClients) error {
		before, _, err := countUpsets(ctx, machines)
		if err != nil {
			return err
		}
		err = r.watch(lab, func() error {
			_, err := owner.Must(ctx, restartHAProxy)
			return errors.Join(err, pause(ctx, time.Second+4*time.Duration(open)*tickleTime))
		})
		after, _, lapsesErr := countUpsets(ctx, machines)
		left, leftErr := idle.Established(ctx)
		timeout, timeoutErr := heartbeatTimeout(ctx, owner)
		r.Lapses, r.LeftOpen, r.Timeout = after-before, left, timeout
		return errors.Join(err, lapsesErr, leftErr, timeoutErr)
	})
}

func heartbeatTimeout(ctx context.Context, m *netlab.Machine) (time.Duration, error) {
	var status api.Status
	out, err := m.Must(ctx, "raftvip status --json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &status)
	}
	return time.Duration(status.Cluster.HeartbeatTimeout * float64(time.Second)).Round(time.Millisecond), err
}
