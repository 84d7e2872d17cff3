package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Tiebreaks are the values of Raftvip.Tiebreak. The register is an ssh account on the gateway.
var Tiebreaks = []string{"owner", "lan", "register"}

// Gateway is the default gateway in a lab of two nodes.
func (r *Rig) Gateway() *netlab.Host { return r.Lab.Client(2) }

// pairFaults are the faults that matter most with two nodes.
func pairFaults() []Fault {
	return []Fault{
		{Name: "link", Title: "link loss", Moves: true, CutsClient: true, inject: linkDown},
		{Name: "deaf", Title: "the owner receives nothing", Moves: true, CutsClient: true, Pair: true, inject: deafen},
		{Name: "mute", Title: "nobody receives the owner", Moves: true, CutsClient: true, Pair: true, inject: mute},
		{Name: "split", Title: "the owner reaches only the clients", Moves: true, Pair: true, inject: split},
		{Name: "port", Title: "only the daemons' traffic is blocked", Pair: true, inject: blockPort},
		{Name: "standby-power", Title: "a standby loses power", Steady: true, inject: onStandby(power)},
		{Name: "standby-kill", Title: "kill -9 of a standby", Steady: true, inject: onStandby(kill)},
		{Name: "standby-freeze", Title: "SIGSTOP of a standby", Steady: true, inject: onStandby(freeze)},
		{Name: "standby-term", Title: "SIGTERM of a standby", Steady: true, inject: onStandby(term)},
		{Name: "gateway", Title: "gateway and register are unreachable", Steady: true, Pair: true, inject: loseGateway},
		{Name: "gateway-standby", Title: "the same, and the standby loses power", Pair: true, inject: loseGatewayAndStandby},
	}
}

// betweenNodes are the faults that cut the nodes off from each other, and from nothing else.
var betweenNodes = []string{"partition", "cut-out", "cut-in"}

// OnPair returns the fault with what a pair under this tie-breaker is expected to do.
func (f Fault) OnPair(tiebreak string) Fault {
	if slices.Contains(betweenNodes, f.Name) || f.PeerNetwork || tiebreak == "owner" && !f.Planned {
		f.Moves = false
	}
	return f
}

type injector = func(context.Context, *Rig, *netlab.Host) (undo, error)

func onStandby(inject injector) injector {
	return func(ctx context.Context, r *Rig, o *netlab.Host) (undo, error) { return inject(ctx, r, r.Others(o)[0]) }
}

func linkDown(_ context.Context, r *Rig, o *netlab.Host) (undo, error) {
	return func(context.Context) error { return r.Lab.LinkUp(o) }, r.Lab.LinkDown(o)
}

// neighbours returns all hosts but h.
func (r *Rig) neighbours(h *netlab.Host) []*netlab.Host {
	return slices.Concat(r.Others(h), r.Lab.Clients(), []*netlab.Host{r.Lab.Observer()})
}

func deafen(_ context.Context, r *Rig, o *netlab.Host) (_ undo, err error) {
	for _, h := range r.neighbours(o) {
		err = errors.Join(err, r.Lab.Cut(h, o))
	}
	return r.heal, err
}

func mute(_ context.Context, r *Rig, o *netlab.Host) (_ undo, err error) {
	for _, h := range r.neighbours(o) {
		err = errors.Join(err, r.Lab.Cut(o, h))
	}
	return r.heal, err
}

func split(_ context.Context, r *Rig, o *netlab.Host) (undo, error) {
	return r.heal, r.Lab.Split([]*netlab.Host{o}, append(r.Others(o), r.Gateway()))
}

// blockPort gives the standby a firewall that drops raftvip's port and VRRP.
func blockPort(ctx context.Context, r *Rig, o *netlab.Host) (undo, error) {
	const rules = "priority 0; meta l4proto 112 drop; th dport 7355 drop; th sport 7355 drop;"
	nft := func(ctx context.Context, command string) error {
		_, err := r.Others(o)[0].Exec(ctx, "nft", command)
		return err
	}
	return func(ctx context.Context) error { return nft(ctx, "delete table inet block") },
		nft(ctx, fmt.Sprintf("table inet block { chain in { type filter hook input %s }; chain out { type filter hook output %[1]s }; }", rules))
}

func loseGateway(_ context.Context, r *Rig, _ *netlab.Host) (undo, error) {
	return r.heal, r.Lab.Isolate(r.Gateway())
}

func loseGatewayAndStandby(ctx context.Context, r *Rig, o *netlab.Host) (undo, error) {
	if heal, err := loseGateway(ctx, r, o); err != nil {
		return heal, err
	}
	back, err := onStandby(power)(ctx, r, o)
	return both(r.heal, back), err
}

// prepareTiebreak sets up what a tie-breaker needs, and returns its lines for the raft block.
func (r *Rig) prepareTiebreak(ctx context.Context, tiebreak string, forwards bool) (string, error) {
	switch tiebreak {
	case "":
		return "", nil
	case "lan":
		setting := "net.ipv4.ip_forward=0"
		if forwards {
			setting = "net.ipv4.ip_forward=1"
		}
		_, err := r.Gateway().Exec(ctx, "sysctl", "-qw", setting)
		return "", errors.Join(err, r.Lab.RouteVia(ctx, r.Gateway())) // lan is then the default
	case "register":
		sshd, err := r.Lab.StartSSHD(ctx, r.Gateway())
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("    tiebreak %s\n    register {\n        key %s\n        known_hosts %s\n    }\n", sshd.Location, sshd.Key, sshd.KnownHosts), nil
	}
	return "    tiebreak " + tiebreak + "\n", nil
}

// pairSettled returns an error unless the tie-breaker is in force, and the vote is where it belongs.
func pairSettled(t *api.Tiebreak, tiebreak, owner string) error {
	if tiebreak != "" && (t == nil || t.Mode != tiebreak || t.Pending || tiebreak != "owner" && !t.Ready || tiebreak != "register" && t.Holder != owner) {
		return fmt.Errorf("the tie-breaker has not settled: %+v", t)
	}
	return nil
}
