package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	commandsSection = "commands"
	// commandTrials is how often a command runs if it can be repeated.
	commandTrials = 3
	// The large site has another shape than that of siteSection, so that no tuning serves both by chance.
	commandsInstances, commandsPerInstance = 100, 20
)

// A commandTime is how long one command takes on a small and on a large site.
type commandTime struct {
	Command string           `json:"command"`
	Took    [2]time.Duration `json:"took_ns"`
}

type commandTimes []commandTime

// A timedCommand runs on the owner of a healthy pair.
type timedCommand struct {
	label, line string
	// after restores the site, and is not timed.
	after string
}

func timedCommands() []timedCommand {
	const get = "curl -fsS -o /dev/null --unix-socket /run/raftvip/raftvip.sock http://x"
	const back = "raftvip undrain && raftvip status --wait 1m && raftvip transfer $(hostname)"
	all := []timedCommand{{label: "`GET /v1/status`", line: get + "/v1/status"}, {label: "`GET /metrics`", line: get + "/metrics"}, {label: "`GET /`", line: get + "/"}}
	for _, c := range []string{"status", "status --json", "status --wait 1m", "history", "hook run", "hook run notify_health", "reload", "doctor"} {
		all = append(all, timedCommand{label: "`" + c + "`", line: "raftvip " + c})
	}
	return append(all,
		timedCommand{label: "`drain`, with open connections", line: "raftvip drain", after: back},
		timedCommand{label: "`systemctl restart raftvip`", line: "systemctl restart raftvip", after: "sleep 12"}) // a restart waits for the end of the last
}

func (b *bench) commandSteps() (steps []step) {
	const further = "notify " + countHook
	for column, site := range []largeKeepalived{{hostedFile, 1, 1, further}, {hostedFile, commandsInstances, commandsPerInstance, further}} {
		run := func(ctx context.Context) error {
			return withServedMachines(ctx, b.binary, site, func(lab *netlab.Lab, machines []*netlab.Machine) error {
				if _, err := lab.WaitOwner(ctx, serviceVIP, machines[0].Host); err != nil {
					return err
				}
				return timeCommands(ctx, machines, func(label string, took time.Duration) { b.rep.Commands.enter(label, column, took) })
			})
		}
		steps = append(steps, step{section: commandsSection, name: fmt.Sprintf("commands with %d instances", site.instances), takes: 100 * time.Second, run: run})
	}
	return steps
}

// timeCommands migrates a pair from keepalived, runs each command, and goes back.
func timeCommands(ctx context.Context, machines []*netlab.Machine, enter func(label string, took time.Duration)) error {
	owner, standby := machines[0], machines[1]
	began := time.Now()
	if err := migrateBoth(ctx, owner, standby); err != nil {
		return err
	}
	enter("`migrate` on both machines", time.Since(began))

	const health = `sed -i '/^raft {/a notify_health /bin/true' /etc/raftvip/raftvip.conf && raftvip reload`
	if _, err := owner.Must(ctx, health+" && raftvip service track haproxy"); err != nil {
		return err
	}
	for _, c := range timedCommands() {
		took, err := c.median(ctx, owner)
		if err != nil {
			return fmt.Errorf("%s: %w", c.label, err)
		}
		enter(c.label, took)
	}

	began = time.Now()
	for _, m := range []*netlab.Machine{standby, owner} {
		if _, err := m.Must(ctx, "raftvip migrate --undo --allow-move"); err != nil {
			return err
		}
	}
	enter("`migrate --undo` on both machines", time.Since(began))
	return nil
}

func (c timedCommand) median(ctx context.Context, m *netlab.Machine) (time.Duration, error) {
	var all []time.Duration
	for range commandTrials {
		if _, err := m.Must(ctx, "raftvip status --wait 1m"); err != nil {
			return 0, err
		}
		began := time.Now()
		_, err := m.Must(ctx, c.line)
		all = append(all, time.Since(began))
		if c.after != "" {
			_, restored := m.Must(ctx, c.after)
			err = errors.Join(err, restored)
		}
		if err != nil {
			return 0, err
		}
	}
	slices.Sort(all)
	return all[len(all)/2], nil
}

func (times *commandTimes) enter(label string, column int, took time.Duration) {
	i := slices.IndexFunc(*times, func(t commandTime) bool { return t.Command == label })
	if i < 0 {
		i, *times = len(*times), append(*times, commandTime{Command: label})
	}
	(*times)[i].Took[column] = took
}

func (times commandTimes) write(out io.Writer) {
	if len(times) > 0 {
		fmt.Fprint(out, "## Commands\n\n")
		times.table().write(out)
	}
}

func (times commandTimes) table() *grid {
	t := table("Seconds", "1 address", fmt.Sprintf("%d addresses in %d instances", commandsInstances*commandsPerInstance, commandsInstances))
	for _, c := range times {
		t.add(c.Command, fmt.Sprintf("%.2f", c.Took[0].Seconds()), fmt.Sprintf("%.2f", c.Took[1].Seconds()))
	}
	return t
}
