package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

const daemonSection = "daemon"

// daemonRestarts are a restart and an upgrade of the owner's daemon: under keepalived, and then at the same site after migrate.
type daemonRestarts []*daemonChange

// upgradeInPlace is what Debian's packages of both programs do in an upgrade.
const upgradeInPlace = "cp /usr/sbin/%[1]s /usr/sbin/%[1]s.new && mv /usr/sbin/%[1]s.new /usr/sbin/%[1]s && systemctl daemon-reload && systemctl try-restart %[1]s"

func restartsOf(program string) daemonRestarts {
	onOwner := func(line string) func(context.Context, *netlab.Machine, *netlab.Machine) error {
		return func(ctx context.Context, owner, _ *netlab.Machine) error {
			_, err := owner.Must(ctx, line)
			return err
		}
	}
	return daemonRestarts{
		{Event: program + " is restarted", do: onOwner("systemctl restart " + program)},
		{Event: program + " is upgraded", do: onOwner(fmt.Sprintf(upgradeInPlace, program))},
	}
}

func (b *bench) daemonSteps() []step {
	theirs, ours := restartsOf("keepalived"), restartsOf("raftvip")
	b.rep.Daemon = append(ours, theirs...)
	const trialTakes = inplace.Timeout + migrationWatch + 3*time.Second
	run := func(ctx context.Context) error {
		return withServedMachines(ctx, b.binary, hookedKeepalived{hostedFile}, func(lab *netlab.Lab, machines []*netlab.Machine) error {
			try := func(changes daemonRestarts) error {
				for i := range b.n * len(changes) {
					c := changes[i%len(changes)]
					if err := wait.Sleep(ctx, inplace.Timeout); err != nil { // until the last restart's timeout has fallen
						return err
					}
					if err := c.try(ctx, lab, machines); err != nil {
						return fmt.Errorf("%s: %w", c.Event, err)
					}
					b.plan.advance(trialTakes)
				}
				return nil
			}
			if err := try(theirs); err != nil {
				return err
			}
			if err := migrateBoth(ctx, machines[0], machines[1]); err != nil {
				return err
			}
			return try(ours)
		})
	}
	return []step{{section: daemonSection, name: "restart and upgrade", takes: time.Duration(b.n*len(b.rep.Daemon)) * trialTakes, run: run}}
}

func (changes daemonRestarts) write(out io.Writer) {
	if len(changes) > 0 {
		fmt.Fprint(out, "## A restart of the daemon\n\n")
		changes.table().write(out)
	}
}

func (changes daemonRestarts) table() *grid {
	return changeTable(changes, "on the owner", "the command takes")
}
