package daemon

import (
	"context"
	"net"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/audit"
)

// readyPoll is how often a starting daemon checks whether its loops have run once.
const readyPoll = 5 * time.Millisecond

// Run works until ctx ends or a task fails. It then releases the addresses, hands over, and
// returns. ready is called once everything listens and each ownership loop has run once.
func (d *Daemon) Run(ctx context.Context, ready func()) error {
	defer d.close() // the guard is closed last
	ln, err := d.env.Network.ListenControl(d.initial, d.log)
	if err != nil {
		return err
	}
	defer d.observers.ServeHooks()()
	s := newSupervisor(context.WithoutCancel(ctx))
	d.leave = s.shutDown
	tasks := append(d.commonTasks(s, ln), task{"stop", phaseOwnership, infallible(func(running context.Context) { d.awaitStop(running, ctx.Done()) })})
	if d.node != nil {
		tasks = append(tasks, d.clusterTasks(s, ready)...)
	} else {
		tasks = append(tasks, task{"ready", phaseOwnership, infallible(func(ctx context.Context) { d.driveStandalone(ctx, ready) })})
	}
	return s.run(tasks, d.phaseStopped)
}

// Again reports, after Run has returned, that the data directory now belongs to another identity.
// The caller then starts a new daemon with it.
func (d *Daemon) Again() bool { return d.member != nil && d.member.MustRestart() }

// commonTasks are the tasks of a daemon with or without a cluster.
func (d *Daemon) commonTasks(s *supervisor, ln net.Listener) []task {
	tasks := []task{
		{"control socket", phaseCluster, func(ctx context.Context) error { return api.Serve(ctx, ln, audit.Requests(d.log, d.socket)) }},
		{"status page", phaseCluster, infallible(d.servePage)},
		{"configuration file", phaseCluster, infallible(func(ctx context.Context) { d.awaitFile(ctx); <-ctx.Done() })},
		{"hooks", phaseAddresses, infallible(func(ctx context.Context) {
			d.observers.Hooks.Run(s.context(phaseOwnership), ctx.Done())
			<-ctx.Done()
			d.observers.AwaitLastAnswer()
		})},
		{"health messages", phaseOwnership, infallible(d.observers.Hooks.WatchHealth)},
		{"checks", phaseOwnership, d.checks.Run},
	}
	if k := d.kernel; !k.Witness() {
		tasks = append(tasks,
			task{"link traffic", phaseAddresses, func(ctx context.Context) error { return k.Hearing.Run(ctx, k.Host) }},
			task{"interfaces", phaseAddresses, infallible(k.Links.Run)},
			task{"routes", phaseAddresses, d.observers.Routes.Run},
			task{"vrrp only", phaseOwnership, d.plain.Run},
		)
	}
	return tasks
}

// clusterTasks are the further tasks of a cluster member.
func (d *Daemon) clusterTasks(s *supervisor, ready func()) []task {
	tasks := []task{
		{"cluster", phaseCluster, d.member.Run},
		{"restart", phaseOwnership, infallible(d.member.AwaitRestart)},
		{"lease timers", phaseCluster, infallible(d.runners.Deadlines.Run)},
		{"configuration base", phaseCluster, infallible(d.file.Follow)},
		{"edited file", phaseOwnership, infallible(d.proposeEdits)},
		{"migration", phaseCluster, infallible(d.followMigration)},
		{"dead nodes", phaseCluster, infallible(d.server.Members.RemoveDead)},
		{"announcers", phaseConnections, infallible(func(ctx context.Context) { d.observers.Announcers.Run(ctx.Done()); <-ctx.Done() })},
		{"owner", phaseOwnership, func(ctx context.Context) error {
			return d.runners.Run(ctx, s.context(phaseAddresses), s.context(phaseCluster))
		}},
		{"tie-breaker", phaseOwnership, infallible(d.tiebreak.Run)},
		// Passing the vote takes a timeout. notify_stop does not wait for that, because the successor's hooks wait for notify_stop.
		{"third vote", phaseAddresses, infallible(func(context.Context) { d.tiebreak.Leave(s.context(phaseConnections)) })},
		{"ready", phaseOwnership, infallible(func(ctx context.Context) { d.signalReady(ctx, d.isUp, ready); <-ctx.Done() })},
	}
	if k := d.kernel; !k.Witness() {
		tasks = append(tasks,
			task{"services", phaseAddresses, infallible(d.services.Run)}, // a failure must end a drain
			task{"succession", phaseOwnership, infallible(func(ctx context.Context) { d.succeed(ctx); <-ctx.Done() })},
			task{"shared disks", phaseOwnership, infallible(d.observers.WatchDisks)},
			task{"last report", phaseConnections, infallible(d.reportStop)},
			task{"knocks", phaseConnections, infallible(d.knocker.Run)},
			task{"client path", phaseConnections, infallible(d.clientPath.Run)},
			task{"outages", phaseConnections, infallible(d.server.Recorder.RecordOutages)},
			task{"connections", phaseConnections, infallible(d.connections.Run)},
			task{"addresses", phaseAddresses, k.Keeper.Run},
			task{"delivery", phaseAddresses, infallible(func(ctx context.Context) { d.runners.FollowDelivery(ctx, d.data.Path()) })},
			task{"last move", phaseConnections, infallible(func(ctx context.Context) { <-ctx.Done(); d.server.Cloud.AwaitProvider(context.WithoutCancel(ctx)) })},
			task{"address conflicts", phaseAddresses, d.conflicts.Run},
			task{"guard", phaseAddresses, k.Guard.Run},
			task{"direct routing", phaseAddresses, infallible(d.admitDirectServices)},
			task{"virtual MAC addresses", phaseAddresses, infallible(func(ctx context.Context) { k.VMACs.Run(ctx, d.inputs.Notify) })},
		)
	}
	return tasks
}

// phaseStopped does what must happen between two phases of the shutdown.
func (d *Daemon) phaseStopped(p phase) {
	switch {
	case p == phaseOwnership && d.Again():
		d.env.Service.Alive() // the next daemon reports readiness when its loops run
	case p == phaseOwnership:
		d.env.Service.Stopping()
	case p == phaseAddresses && d.runners != nil:
		d.runners.WaitReleased()
	case p == phaseCluster && d.runners != nil:
		d.runners.WaitRecorded()
	}
}

// signalReady notifies systemd and the caller as soon as isReady holds. ready may be nil.
func (d *Daemon) signalReady(ctx context.Context, isReady func() bool, ready func()) {
	for !isReady() {
		select {
		case <-time.After(readyPoll):
		case <-ctx.Done():
			return
		}
	}
	d.env.Service.Ready()
	if ready != nil {
		ready()
	}
}
