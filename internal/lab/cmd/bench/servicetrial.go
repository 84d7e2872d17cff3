package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// withServedMachines calls f with two or three machines with systemd and HAProxy.
func withServedMachines(ctx context.Context, binary string, by manager, f func(*netlab.Lab, []*netlab.Machine) error) (err error) {
	nodes := 2
	if by.name() == servedThree {
		nodes = 3
	}
	lab, err := netlab.New(ctx, netlab.Options{Nodes: nodes})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()
	machines, err := e2e.Boot(ctx, lab, binary, "deploy/raftvip.service")
	if err == nil {
		err = lab.RouteVia(ctx, lab.Client(0))
		for _, m := range machines {
			err = errors.Join(err, e2e.StartHAProxy(ctx, m))
		}
	}
	if err == nil {
		err = by.start(ctx, lab, machines)
	}
	if err != nil {
		return err
	}
	return f(lab, machines)
}

// tryEvents runs the trials of events that share their machines.
func (b *bench) tryEvents(ctx context.Context, events serviceResults, trials func(*serviceEvent) int) error {
	ours, _ := events[0].by.(byRaftvip)
	return withServedMachines(ctx, cmp.Or(ours.binary, b.binary), events[0].by, func(lab *netlab.Lab, machines []*netlab.Machine) error {
		for _, e := range events {
			b.plan.note("%s: %s", e.Product, e.Event)
			for range trials(e) {
				if err := e.try(ctx, lab, machines); err != nil {
					return fmt.Errorf("%s: %w", e.Event, err)
				}
				b.plan.advance(e.takes())
			}
		}
		return nil
	})
}

// settled returns the owner when the pair is ready for the next trial.
func (e *serviceEvent) settled(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) (*netlab.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, m := range machines {
		if _, err := m.Must(ctx, "systemctl start haproxy"); err != nil {
			return nil, err
		}
	}
	if err := netlab.WaitFor(ctx, "a healthy pair", func() error { _, err := machines[0].Must(ctx, e.by.ready()); return err }); err != nil {
		return nil, err
	}
	owner, err := lab.WaitOwner(ctx, serviceVIP, lab.Nodes()...)
	if err != nil {
		return nil, err
	}
	otherPhase := time.Duration(len(e.Gaps)*37%100) * 10 * time.Millisecond // of a periodic check
	return machines[slices.Index(lab.Nodes(), owner)], wait.Sleep(ctx, otherPhase)
}

func (e *serviceEvent) try(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	owner, err := e.settled(ctx, lab, machines)
	if err != nil {
		return err
	}
	if e.Open == 0 {
		return e.tryOn(ctx, lab, machines, owner)
	}
	return e2e.WithIdleClients(ctx, lab, owner, serviceVIP, e.Open, func(idle *e2e.IdleClients) error {
		if has, err := owner.Host.Has(serviceVIP); !has {
			return errors.Join(err, errors.New("the address has moved while the clients connected"))
		}
		err := e.tryOn(ctx, lab, machines, owner)
		left, countErr := idle.Established(ctx)
		e.LeftOpen += left
		return errors.Join(err, countErr)
	})
}

func (e *serviceEvent) tryOn(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine, owner *netlab.Machine) error {
	other := machines[map[bool]int{false: 0, true: 1}[owner == machines[0]]]
	if e.standby {
		owner, other = other, owner
	}
	happen := func() error {
		if e.losesPower {
			return errors.Join(owner.LosePower(), wait.Sleep(ctx, e.lasts))
		}
		_, err := owner.Must(ctx, e.command)
		return errors.Join(err, wait.Sleep(ctx, e.lasts))
	}
	if e.wrk {
		return e.underWrk(lab, happen)
	}
	if e.pauses {
		return e.pause(ctx, lab, owner)
	}
	var moves int
	countMoves := func(sign int) error {
		if !e.ours() {
			return nil
		}
		out, err := other.Must(ctx, `raftvip history --json | grep -c '"to": *"lb' || true`)
		if err == nil {
			_, err = fmt.Sscan(out, &moves)
		}
		e.Moves += sign * moves
		return err
	}
	if err := countMoves(-1); err != nil {
		return err
	}
	got, err := requestDuring(lab.Client(0), serviceVIP, cmp.Or(e.every, time.Millisecond), happen)
	e.Gaps, e.Refused, e.Reset = append(e.Gaps, got.Gap), e.Refused+got.Refused, e.Reset+got.Reset
	e.Slowest = append(e.Slowest, got.Slowest)
	err = errors.Join(err, countMoves(1))
	if err != nil || e.mend == "" {
		return err
	}
	if got.Gap > e.lasts*95/100 {
		e.Stayed++
	}
	if e.losesPower {
		if err := owner.PowerOn(ctx, func() {}); err != nil {
			return err
		}
	}
	_, err = owner.Must(ctx, e.mend)
	return err
}

func (e *serviceEvent) underWrk(lab *netlab.Lab, happen func() error) error {
	wrk, err := lab.Client(0).Start(netlab.Cmd{Name: "wrk", Args: []string{"wrk", "-t1", "-c100", "-d10m", fmt.Sprintf("http://%v/", serviceVIP)}})
	if err != nil {
		return err
	}
	err = errors.Join(happen(), wrk.Signal(syscall.SIGINT))
	_, exitErr := wrk.Wait(10 * time.Second)
	requests, failed, parseErr := parseWrk(wrk.Output())
	e.Loaded, e.Requests, e.Errors = e.Loaded+1, e.Requests+requests, e.Errors+failed
	return errors.Join(err, exitErr, parseErr)
}
