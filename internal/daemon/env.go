package daemon

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/network/cards/survey"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/diagnose"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/disks"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// An Env is everything through which a daemon touches its machine, apart from the paths that its
// configuration names: the data directory, certificates and scripts. Linux returns the real one,
// and internal/testutil/daemontest a simulated one.
type Env struct {
	Log       *slog.Logger
	Machine   Machine
	Network   Network
	Addresses advertise.Host
	Inspector server.Host
	Service   systemd.Manager
	Units     service.Manager
	Sockets   service.Sockets
	Knocks    knock.Network
	Cards     survey.Host
	// Mounted is disks.Table.Mounted.
	Mounted func() ([]string, error)
	// ShuttingDown, which may be nil, reports whether the whole machine is stopping.
	ShuttingDown func(context.Context) bool
	// InPlace, if not nil, lets an owner restart without a move.
	InPlace inplace.Host

	// For the fields below, the zero value means the real machine.
	Files    *config.Options
	Tracked  check.LinkSource
	Tiebreak tiebreak.Env
	// OpenCloud is that of announce.Config.
	OpenCloud func(message.Cloud) announce.Driver
	// RunHook runs the hooks.
	RunHook reporting.HookRunner
	// PauseClock is cluster.Options.PauseClock.
	PauseClock func() time.Duration
}

// A Machine has a daemon's kernel, identity and neighbouring processes.
type Machine interface {
	OpenKernel(dataplane.Config) (*dataplane.Kernel, error)
	Facts() machine.Facts
	Platform() machine.Platform
	Keepalived() []keepalived.Process
}

// A Network has a daemon's stream sockets.
type Network interface {
	// Port returns the node's port, or nil if the cluster node opens it itself.
	Port() net.Listener
	Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error)
	ListenControl(config.Raft, *slog.Logger) (net.Listener, error)
	ListenPage(address string) (net.Listener, error)
}

// Linux returns the Env of this machine.
func Linux(log *slog.Logger) Env {
	return Env{
		Log: log, Machine: linux{machine.NewPoller()}, Network: linux{}, Addresses: advertise.Linux{}, Inspector: server.Linux{Linux: diagnose.Linux{Child: doctor.NewChild()}},
		Service: systemd.Socket{}, Units: service.Systemd{}, Sockets: &tcpport.Diag{}, Knocks: knock.Linux{},
		Cards: survey.Linux{}, ShuttingDown: systemctl.ShuttingDown, Mounted: new(disks.Table).Mounted,
	}
}

type linux struct{ facts *machine.Poller }

func (linux) OpenKernel(c dataplane.Config) (*dataplane.Kernel, error) { return dataplane.Open(c) }
func (l linux) Facts() machine.Facts                                   { return l.facts.Read() }
func (linux) Platform() machine.Platform                               { return machine.OnPlatform() }
func (linux) Keepalived() []keepalived.Process                         { return keepalived.Find() }
func (linux) Port() net.Listener                                       { return nil }
func (linux) ListenPage(address string) (net.Listener, error)          { return net.Listen("tcp", address) }

func (linux) Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	return d.DialContext(ctx, network, address)
}

func (linux) ListenControl(r config.Raft, log *slog.Logger) (net.Listener, error) {
	return configfile.ListenSocket(r, log)
}
