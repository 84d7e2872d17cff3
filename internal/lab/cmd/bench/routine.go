package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const routineSection = "routine"

// A chore counts the requests during one part of a month's planned work.
type chore struct {
	Product  string `json:"product"`
	Name     string `json:"name"`
	Requests int    `json:"requests"`
	Failed   int    `json:"failed"`
}

type routineResults []chore

// A routineSite is a manager in front of e2e.StartBalancer, which prefers the first machine.
type routineSite struct {
	manager
	commands e2e.RoutineCommands
	// prepare runs on each machine once the manager has started.
	prepare string
	takes   time.Duration
}

func (s routineSite) start(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	for _, m := range machines {
		if err := e2e.StartBalancer(ctx, m, lab.Client(0).Addr4(netlab.Front)); err != nil {
			return err
		}
	}
	return s.manager.start(ctx, lab, machines)
}

func (b *bench) routineSteps() (steps []step) {
	sites := []routineSite{{
		byRaftvip{}, e2e.RaftvipRoutine(fmt.Sprintf(upgradeInPlace, "raftvip")), "raftvip status --wait 1m && raftvip set --prefer lb1", 80 * time.Second,
	}}
	if len(b.adverts) > 0 {
		// keepalived has no drain, and its next boot ends the stop. Its check passes within a second.
		commands := e2e.RoutineCommands{Upgrade: fmt.Sprintf(upgradeInPlace, "keepalived"), Drain: "systemctl stop keepalived", Undrain: "true", Ready: "sleep 1.5"}
		sites = append(sites, routineSite{byKeepalived{sameDetection.Advert, curlCheck}, commands, "systemctl enable keepalived", 50 * time.Second})
	}
	for _, s := range sites {
		steps = append(steps, step{
			section: routineSection, name: s.name(), takes: s.takes, theirs: s.name() == servedTheirs,
			run: func(ctx context.Context) error {
				return withServedMachines(ctx, b.binary, s, func(lab *netlab.Lab, machines []*netlab.Machine) error {
					return b.runRoutine(ctx, s, e2e.Routine{Lab: lab, VIP: serviceVIP, Preferred: machines[0], Other: machines[1], RoutineCommands: s.commands})
				})
			},
		})
	}
	return steps
}

// runRoutine reports only a whole routine, so that the sums can be compared.
func (b *bench) runRoutine(ctx context.Context, s routineSite, r e2e.Routine) (err error) {
	stop, err := e2e.ServeTraffic(r.Lab.Client(0))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	for _, m := range []*netlab.Machine{r.Preferred, r.Other} {
		if _, err := m.Must(ctx, s.prepare); err != nil {
			return err
		}
	}
	if err := r.Settle(ctx); err != nil {
		return err
	}
	var all routineResults
	for _, c := range r.Chores() {
		b.plan.note("%s: %s", s.name(), c.Name)
		seen, err := e2e.TrafficDuring(r.Lab.Client(0), r.VIP, func() error { return c.Do(ctx) })
		if err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		all = append(all, chore{s.name(), c.Name, seen.Requests, len(seen.Failures)})
		b.plan.advance(s.takes / time.Duration(len(r.Chores())))
	}
	b.rep.Routine = append(b.rep.Routine, all...)
	return nil
}

// sum returns the failed requests of a product in a chore, or in all if that is "".
func (all routineResults) sum(product, name string) string {
	var total chore
	for _, c := range all {
		if c.Product == product && (name == "" || c.Name == name) {
			total.Requests, total.Failed = total.Requests+c.Requests, total.Failed+c.Failed
		}
	}
	if total.Requests == 0 {
		return notMeasured
	}
	return fmt.Sprintf("%d of %d", total.Failed, total.Requests)
}

// headline is the README's row.
func (all routineResults) headline() []string {
	return []string{"a month's planned work on HAProxy: failed requests, in one run", all.sum(servedPair, ""), notMeasured, all.sum(servedTheirs, "")}
}

func (all routineResults) write(out io.Writer) {
	if len(all) > 0 {
		fmt.Fprint(out, "## A month's planned work\n\n")
		all.table().write(out)
	}
}

func (all routineResults) table() *grid {
	t := table("failed requests", servedPair, servedTheirs)
	var names []string
	for _, c := range all {
		if !slices.Contains(names, c.Name) {
			names = append(names, c.Name)
			t.add(c.Name, all.sum(servedPair, c.Name), all.sum(servedTheirs, c.Name))
		}
	}
	return t
}
