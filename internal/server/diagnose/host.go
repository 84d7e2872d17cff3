package diagnose

import (
	"context"
	"net/netip"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A Host inspects this machine and probes its network. Each method behaves as that of Linux.
type Host interface {
	conflict.Prober
	Connect(ctx context.Context, address string) error
	Hello(ctx context.Context, address string, secret pki.Secret, external *pki.External, nodeID string) (cluster.Hello, error)
	Gather(context.Context, doctor.Subject) (doctor.Facts, error)
	Probe(context.Context, doctor.Subject, doctor.Plan) (doctor.Probed, error)
	LocalRoute(netip.Addr) (route string, found bool)
	KeepalivedAtNextBoot(context.Context, []netip.Addr) []keepalived.Warning
	UnitsOfProcesses(name string) map[int]string
}

// Linux is the real Host.
type Linux struct {
	conflict.Linux
	// Child gathers the facts of a process with a raised priority. Without it, this process does.
	Child *doctor.Child
}

func (Linux) Hello(ctx context.Context, address string, secret pki.Secret, external *pki.External, nodeID string) (cluster.Hello, error) {
	return cluster.Ask(ctx, address, secret, external, nodeID)
}

func (Linux) Connect(ctx context.Context, address string) error { return cluster.Reach(ctx, address) }

func (Linux) LocalRoute(ip netip.Addr) (string, bool) { return doctor.LocalRoute(ip) }

func (Linux) KeepalivedAtNextBoot(ctx context.Context, addrs []netip.Addr) []keepalived.Warning {
	if !systemctl.Booted() {
		return nil
	}
	return keepalived.Services{Root: "/"}.AtNextBoot(ctx, addrs)
}

func (Linux) Probe(ctx context.Context, s doctor.Subject, plan doctor.Plan) (_ doctor.Probed, err error) {
	plan.Local = s.Local
	plan.Interfaces, err = doctor.Interfaces(s)
	if err != nil {
		return doctor.Probed{}, err
	}
	return doctor.Probe(ctx, plan)
}

// UnitsOfProcesses implements Host.
func (Linux) UnitsOfProcesses(name string) map[int]string {
	return service.UnitsOfProcesses("/proc", name)
}

func (l Linux) Gather(ctx context.Context, s doctor.Subject) (doctor.Facts, error) {
	if l.Child == nil {
		return doctor.Gather(s)
	}
	return l.Child.Gather(ctx, s)
}
