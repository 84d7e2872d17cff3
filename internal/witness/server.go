package witness

import (
	"context"
	"errors"
	"net/netip"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/server"
)

// idleDaemon is the server.Daemon of a member that only votes.
type idleDaemon struct{ groups func() []server.GroupView }

func (d idleDaemon) Groups() []server.GroupView { return d.groups() }
func (idleDaemon) Routers() []server.Routers    { return nil }
func (idleDaemon) Describe(*health.NodeReport)  {}
func (idleDaemon) Leave()                       {} // the process serves other clusters too

func (idleDaemon) Reload(context.Context, api.ReloadRequest) (api.ReloadResult, error) {
	return api.ReloadResult{}, errors.New("a witness has no configuration file")
}

// noFile is the server.File of a witness, which has no configuration file.
type noFile struct{}

func (noFile) Config() *config.Config { return &config.Config{} }
func (noFile) Status() api.Config     { return api.Config{} }
func (noFile) OnDisk() *doctor.File   { return nil }
func (noFile) Filed() []netip.Addr    { return nil }
func (noFile) Sources() []backup.File { return nil }
