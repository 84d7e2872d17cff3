package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Routine is a month's planned work on two machines of StartBalancer, whose gateway is the lab's first client.
type Routine struct {
	Lab              *netlab.Lab
	VIP              netip.Addr
	Preferred, Other *netlab.Machine
	RoutineCommands
}

// RoutineCommands are lines of shell for the program that keeps the address.
type RoutineCommands struct {
	// Upgrade replaces the program. Drain precedes a reboot, and Undrain follows it. Ready returns when the other machine may be worked on.
	Upgrade, Drain, Undrain, Ready string
}

// RaftvipRoutine returns the commands of the manual.
func RaftvipRoutine(upgrade string) RoutineCommands {
	return RoutineCommands{upgrade, "raftvip drain --wait", "raftvip undrain", "raftvip status --wait 2m"}
}

// A Chore is one part of a Routine. It ends when the preferred machine serves alone again.
type Chore struct {
	Name string
	Do   func(context.Context) error
	// Moves counts the drains and failbacks, which leave a proxy that goes on running.
	Moves int
}

// Chores returns the parts in their order.
func (r Routine) Chores() []Chore {
	typed := func(line string) func(context.Context, *netlab.Machine) error {
		return func(ctx context.Context, m *netlab.Machine) error {
			_, err := m.Must(ctx, line)
			return err
		}
	}
	return []Chore{
		{"the daemon is upgraded on each node", r.inTurn(typed(r.Upgrade)), 0},
		{"HAProxy is upgraded and restarted on both nodes at once", r.atOnce(typed(upgradeHAProxy)), 1},
		{"each node is drained and rebooted", r.inTurn(r.reboot), 2},
		{"HAProxy gets a new certificate and a reload", r.inTurn(typed(NewCertificate + " && systemctl reload haproxy")), 0},
	}
}

// upgradeHAProxy does what Red Hat's package does. Debian's only reloads.
const upgradeHAProxy = "cp /usr/sbin/haproxy /usr/sbin/haproxy.new && mv /usr/sbin/haproxy.new /usr/sbin/haproxy && systemctl try-restart haproxy"

func (r Routine) inTurn(work func(context.Context, *netlab.Machine) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, m := range []*netlab.Machine{r.Other, r.Preferred} {
			if err := work(ctx, m); err != nil {
				return err
			}
			if err := r.Settle(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

func (r Routine) atOnce(work func(context.Context, *netlab.Machine) error) func(context.Context) error {
	return func(ctx context.Context) error {
		var both errgroup.Group
		for _, m := range []*netlab.Machine{r.Other, r.Preferred} {
			both.Go(func() error { return work(ctx, m) })
		}
		if err := both.Wait(); err != nil {
			return err
		}
		return r.Settle(ctx)
	}
}

func (r Routine) reboot(ctx context.Context, m *netlab.Machine) error {
	if _, err := m.Must(ctx, r.Drain); err != nil {
		return err
	}
	if err := m.Shutdown(ctx); err != nil {
		return err
	}
	var unrouted error
	if err := m.PowerOn(ctx, func() { unrouted = r.Lab.RouteVia(ctx, r.Lab.Client(0)) }); err != nil || unrouted != nil {
		return errors.Join(err, unrouted)
	}
	_, err := m.Must(ctx, r.Undrain)
	return err
}

// Settle waits until both machines are ready, and only the preferred one has the address.
func (r Routine) Settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for _, m := range []*netlab.Machine{r.Other, r.Preferred} {
		if _, err := m.Must(ctx, r.Ready); err != nil {
			return err
		}
	}
	if _, err := r.Lab.WaitOwner(ctx, r.VIP, r.Preferred.Host); err != nil {
		return err
	}
	for {
		if drains, err := r.Other.Host.Has(r.VIP); !drains {
			return err
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("wait until %s has drained: %w", r.Other.Name, err)
		}
	}
}
