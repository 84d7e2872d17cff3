package daemon

import (
	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
)

// openServer builds the API server for operators and members.
func (d *Daemon) openServer() {
	c := server.Config{
		Host: d.env.Inspector, Daemon: serverDaemon{d}, File: serverFile{d.file, d}, Observers: d.observers,
		Resolver: d.resolver, Links: d.kernel.Links, Checks: d.checks, Connections: d.connections, Services: d.services, Knocker: d.knocker,
		Turn: d.runners.Turn, Resuming: d.runners.Resuming,
		ListenPage: d.env.Network.ListenPage, Program: d.settings.Program, Started: d.started, Log: d.log,
	}
	if d.member == nil {
		d.server = server.New(c)
	} else {
		c.Reports, c.Conflicts, c.Announcers, c.Tiebreaker = d.runners, d.conflicts, d.observers.Announcers, d.tiebreak
		c.KeepAfterLeave = d.runners.KeepAfterLeave
		if d.kernel.Guard != nil {
			c.Guard, c.Platform = d.kernel.Guard, d.env.Machine.Platform()
		}
		d.member.Serve(c)
		d.server = d.member.Server
	}
	d.observers.Server = d.server
}

// serverDaemon implements server.Daemon.
type serverDaemon struct{ *Daemon }

func (d serverDaemon) Groups() []view.Group             { return d.groupViews() }
func (d serverDaemon) Routers() []status.VirtualRouters { return d.virtualRouters() }
func (d serverDaemon) Describe(h *health.NodeReport)    { d.describe(h) }
func (d serverDaemon) Leave()                           { d.leave() }

func (d serverDaemon) Mover(group string) commands.Mover {
	for _, t := range d.runners.All() {
		if t.ID == group {
			return t.Owner
		}
	}
	return nil
}

// serverFile implements server.File.
type serverFile struct {
	*configfile.File
	d *Daemon
}

func (f serverFile) OnDisk() *doctor.File { return f.File.OnDisk(f.d.settings) }
func (f serverFile) Status() api.Config   { return f.d.fileStatus() }

func (f serverFile) Sources() (files []backup.File) {
	paths, read := f.Snapshot()
	for _, path := range paths {
		files = append(files, backup.File{Path: path, Content: []byte(read.Files[path])})
	}
	return files
}

// groupViews returns the API server's view of each group.
func (d *Daemon) groupViews() []view.Group {
	var out []view.Group
	for _, t := range d.runners.All() {
		g := d.node.Group(t.ID)
		if g == nil {
			continue
		}
		out = append(out, view.Group{
			ID: t.ID, Name: d.node.GroupName(t.ID), Raft: g, Owner: t.Owner, Reader: t,
		})
	}
	return out
}

// virtualRouters returns this node's VRRP routers for the API server.
func (d *Daemon) virtualRouters() []status.VirtualRouters {
	var out []status.VirtualRouters
	if d.runners != nil {
		for _, t := range d.runners.All() {
			out = append(out, t.Routers())
		}
	}
	return append(out, d.plain)
}
