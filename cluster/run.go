package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// A task is a part of a node that runs until its context ends.
type task struct {
	name string
	run  func(context.Context) error
}

// infallible adapts a function that reports no error to a task.
func infallible(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error { run(ctx); return nil }
}

// start runs tasks in g. An error names its task.
func start(ctx context.Context, g *errgroup.Group, tasks []task) {
	for _, t := range tasks {
		g.Go(func() error {
			if err := t.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
			return nil
		})
	}
}

// Run takes part in the cluster until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	n.running.Store(true)
	keepPair := n.openPair()
	// Raft shuts down before the port closes, so that its last replies are sent.
	portCtx, closePort := context.WithCancel(context.WithoutCancel(ctx))
	defer closePort()
	var ports errgroup.Group
	start(portCtx, &ports, n.portTasks())
	member, ctx := errgroup.WithContext(ctx)
	start(ctx, member, n.memberTasks(keepPair))
	err := member.Wait()
	closePort()
	n.client.Close()
	n.spare.client.Close()
	n.seeker.Close()
	n.port.Names.Close()
	return errors.Join(err, ports.Wait(), n.store.Close(), n.votes.Close(), n.groups.stores.Close())
}

// portTasks carry the messages between nodes. They stop last, and Run returns their errors only then.
func (n *Node) portTasks() []task {
	return []task{
		{"port", n.port.Run},
		{"beats", n.beats.Run},
		{"replies to beats", infallible(n.answerBeats)},
		{"node API", func(ctx context.Context) error { return n.serve(ctx, n.port.API, n.apiHandler(), false) }},
		{"joins", func(ctx context.Context) error { return n.serve(ctx, n.port.Join, n.joinHandler(), true) }},
	}
}

// memberTasks are the node's part in the cluster. They stop first, and the failure of one stops all.
func (n *Node) memberTasks(keepPair func(context.Context)) []task {
	tasks := []task{
		{"default group", n.group.Run},
		{"ownership groups", n.keepGroups},
		{"membership", infallible(n.keepMembership)},
		{"reports", infallible(n.reports.Run)},
		{"health pushes", infallible(n.reports.RunPushes)},
		{"warm connections", infallible(n.keepWarm)},
		{"detours", infallible(n.keepEndingDetours)},
		{"connections for beats", infallible(n.keepBeats)},
		{"pauses", infallible(n.pauses.Run)},
		{"identities", infallible(n.keepIdentities)},
		{"recoveries", infallible(n.keepEpochs)},
		{"third vote", infallible(keepPair)},
		{"trust", infallible(func(ctx context.Context) {
			n.trust.Run(ctx, n.peers())
		})},
		{"replicated state", infallible(n.followState)},
		{"disk faults", infallible(n.disk.Run)},
		{"test writes", infallible(n.probe.Run)},
		{"cache", infallible(n.keepPersisted)},
	}
	if n.opts.Identity.Origin == store.OriginPeers && !n.start.hasLog {
		tasks = append(tasks, task{"bootstrap", infallible(n.form)})
	}
	return tasks
}

// sharedRequest limits the duration of a member's request on a shared port. That limits the memory
// held by unfinished requests, which other clusters need too.
const sharedRequest = 30 * time.Second

// serve serves the HTTP requests of one protocol until ctx ends. An unauthenticated connection gets
// one request, with tight limits on time and memory.
func (n *Node) serve(ctx context.Context, ln net.Listener, h http.Handler, newcomers bool) error {
	server := &http.Server{
		Handler: h, ConnContext: port.ConnContext,
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 10 * time.Minute, MaxHeaderBytes: port.MaxHeader,
		ErrorLog: slog.NewLogLogger(n.opts.RaftLog.Handler(), slog.LevelDebug),
	}
	if n.opts.Listener != nil {
		server.ReadTimeout = sharedRequest
	}
	if newcomers {
		server.ReadTimeout, server.ReadHeaderTimeout, server.WriteTimeout = port.JoinReadTimeout, port.JoinReadTimeout, port.JoinTimeout
		server.SetKeepAlivesEnabled(false)
	}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(ln); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("serve node API: %w", err)
	}
	return nil
}
