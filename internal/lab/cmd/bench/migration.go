package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	migrationSection = "migration"
	// migrationWatch is how long the client watches after a change. A backup would take over within that time.
	migrationWatch = 5 * time.Second
	countHook      = "/usr/local/bin/count"
)

// A daemonChange replaces daemons of a pair that keepalived has served.
type daemonChange struct {
	Event string          `json:"event"`
	Gaps  []time.Duration `json:"gaps_ns"`
	Took  []time.Duration `json:"took_ns"`
	// Hooks is the sum over all trials.
	Hooks int `json:"hooks"`

	do func(ctx context.Context, master, backup *netlab.Machine) error
}

type migrationResults []*daemonChange

// daemonChanges leave the pair to keepalived again, if they run in this order.
func daemonChanges() migrationResults {
	onBoth := func(line string) func(context.Context, *netlab.Machine, *netlab.Machine) error {
		return func(ctx context.Context, master, backup *netlab.Machine) error {
			_, err := backup.Must(ctx, line)
			if err == nil {
				_, err = master.Must(ctx, line)
			}
			return err
		}
	}
	return migrationResults{
		{Event: "`raftvip migrate`", do: migrateBoth},
		{Event: "`raftvip migrate --undo`", do: onBoth("raftvip migrate --undo")},
		{Event: "`systemctl restart keepalived`", do: onBoth("systemctl restart keepalived")},
	}
}

func migrateBoth(ctx context.Context, master, backup *netlab.Machine) error {
	printed, err := backup.Must(ctx, "raftvip migrate")
	if err != nil {
		return err
	}
	ticket, err := e2e.TicketFrom(printed)
	if err == nil {
		_, err = master.Must(ctx, fmt.Sprintf("echo %s | raftvip migrate %s --token-file -", ticket.Token, ticket.Host))
	}
	return err
}

func (b *bench) migrationSteps() []step {
	b.rep.Migration = daemonChanges()
	const trialTakes = 15 * time.Second
	trials := max(1, b.n/2)
	run := func(ctx context.Context) error {
		return withServedMachines(ctx, b.binary, hookedKeepalived{hostedFile}, func(lab *netlab.Lab, machines []*netlab.Machine) error {
			for range trials {
				for _, c := range b.rep.Migration {
					if err := c.try(ctx, lab, machines); err != nil {
						return fmt.Errorf("%s: %w", c.Event, err)
					}
					b.plan.advance(trialTakes)
				}
			}
			return nil
		})
	}
	return []step{{section: migrationSection, name: "from keepalived and back", takes: time.Duration(trials*len(b.rep.Migration)) * trialTakes, run: run}}
}

// countScript is the content of countHook.
const countScript = "#!/bin/sh\necho $3 >>/root/hooks\n"

// hookedKeepalived is a pair whose hook adds a line to a file at each change of state.
type hookedKeepalived struct{ byKeepalived }

func (k hookedKeepalived) start(ctx context.Context, _ *netlab.Lab, machines []*netlab.Machine) error {
	for i, m := range machines {
		// Without CAP_SYS_RESOURCE, the kernel kills a real-time keepalived after any reload.
		file := strings.Replace(k.file(machines, i, "notify "+countHook), trial.KeepalivedTuning, "", 1)
		err := errors.Join(m.WriteFile(countHook, countScript, 0o755),
			m.WriteFile("/etc/keepalived/keepalived.conf", file, 0o644))
		if err == nil {
			_, err = m.Must(ctx, "systemctl enable keepalived && systemctl restart keepalived")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *daemonChange) try(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	if _, err := lab.WaitOwner(ctx, serviceVIP, machines[0].Host); err != nil {
		return err
	}
	if err := wait.Sleep(ctx, time.Second); err != nil { // for the hooks of the start
		return err
	}
	if _, err := takeHookRuns(ctx, machines); err != nil {
		return err
	}
	got, err := requestDuring(lab.Client(0), serviceVIP, time.Millisecond, func() error {
		began := time.Now()
		err := c.do(ctx, machines[0], machines[1])
		c.Took = append(c.Took, time.Since(began))
		return errors.Join(err, wait.Sleep(ctx, migrationWatch))
	})
	if err != nil {
		return err
	}
	hooks, err := takeHookRuns(ctx, machines)
	c.Gaps, c.Hooks = append(c.Gaps, got.Gap), c.Hooks+hooks
	return err
}

// takeHookRuns returns how often the machines' hooks have run since the last call.
func takeHookRuns(ctx context.Context, machines []*netlab.Machine) (runs int, _ error) {
	for _, m := range machines {
		states, err := m.Must(ctx, "touch /root/hooks && cat /root/hooks && rm /root/hooks")
		if err != nil {
			return 0, err
		}
		runs += len(strings.Fields(states))
	}
	return runs, nil
}

func (changes migrationResults) write(out io.Writer) {
	if len(changes) > 0 {
		fmt.Fprint(out, "## Migration\n\n")
		changes.table().write(out)
	}
}

func (changes migrationResults) table() *grid {
	return changeTable(changes, "on the backup, then on the master", "both commands take")
}

func changeTable(changes []*daemonChange, where, takes string) *grid {
	t := table(where, "trials", "gap", "hooks in a trial", takes)
	for _, c := range changes {
		if trials := len(c.Gaps); trials > 0 {
			t.add(c.Event, fmt.Sprint(trials), pair(trial.Summarize(c.Gaps)), fmt.Sprintf("%.3g", float64(c.Hooks)/float64(trials)), pair(trial.Summarize(c.Took)))
		}
	}
	return t
}
