package bgp

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
)

// patience is how long Preflight and Ensure wait for a session if none is up, as after a start.
const patience = 3 * time.Second

// A Driver announces addresses by BGP. It waits for Hello.
type Driver struct {
	// Log receives messages for operators. The daemon copies them to its own log.
	Log *log.Logger

	mu      sync.Mutex // of all, and of the order in which routes change
	speaker *speaker
	table   table
	closing bool

	wake  chan struct{} // a route may have to go
	ended chan struct{} // closed when withdraw has returned
}

// Hello implements driver.Driver. It starts the sessions, without any route yet.
func (d *Driver) Hello(_ context.Context, s message.Settings) error {
	if s.BGP == nil {
		return &message.Error{Class: message.Config, Text: "no bgp block in the settings"}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.speaker != nil {
		return errors.New("received a second hello request")
	}
	sp, err := startSpeaker(*s.BGP, d.Log)
	if err != nil {
		return err
	}
	d.speaker = sp
	d.table = table{linger: s.BGP.Linger, routes: make(map[netip.Addr]*route)}
	d.wake, d.ended = make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(d.ended)
		d.withdraw()
	}()
	return nil
}

// Close withdraws the routes once their linger time is over, and then ends the sessions. The leases
// must have ended.
func (d *Driver) Close() {
	d.mu.Lock()
	d.closing = true
	d.mu.Unlock()
	if d.speaker == nil {
		return
	}
	d.recheck()
	<-d.ended
	d.speaker.stop()
}

// Lapsed implements driver.Lapser.
func (d *Driver) Lapsed(string) { d.recheck() }

func (d *Driver) recheck() {
	wait.Notify(d.wake)
}

// withdraw withdraws expired routes. It returns when the driver is closing and no route is left.
func (d *Driver) withdraw() {
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	for {
		select {
		case <-d.wake:
		case <-again.C:
		}
		d.mu.Lock()
		gone, next := d.table.step(time.Now())
		for _, a := range gone {
			if err := d.speaker.withdraw(a); err != nil {
				d.Log.Print(err)
				continue
			}
			d.Log.Printf("%v is withdrawn", a)
		}
		done := d.closing && len(d.table.routes) == 0
		d.mu.Unlock()
		if done {
			return
		}
		if !next.IsZero() {
			again.Reset(time.Until(next))
		}
	}
}

// Do implements driver.Driver.
func (d *Driver) Do(ctx context.Context, r message.Request) (message.Answer, error) {
	var all []netip.Addr
	for _, a := range r.Addresses {
		all = append(all, a.Address)
	}
	switch r.Do {
	case message.Preflight:
		return d.preflight(ctx, all)
	case message.Observe:
		return d.observe(r.Group, all), nil
	case message.Ensure:
		return d.ensure(ctx, route{group: r.Group, instance: r.Instance, epoch: r.Epoch, lease: driver.PermitOf(ctx).Left}, all)
	case message.Release:
		d.mu.Lock()
		d.table.release(r.Group, r.Instance, all)
		d.mu.Unlock()
		d.recheck()
		return message.Answer{}, nil
	}
	return message.Answer{}, &message.Error{Class: message.Config, Text: fmt.Sprintf("%s: the BGP driver does not support this request", r.Do)}
}

// preflight reports the neighbors to which the addresses could not be announced, now or after a
// restart of the session.
func (d *Driver) preflight(ctx context.Context, all []netip.Addr) (message.Answer, error) {
	warning, err := d.speaker.await(ctx, all)
	for _, n := range d.speaker.settings.Neighbors {
		_, bad := passwordOf(n)
		switch {
		case bad == nil:
		case err != nil:
			return message.Answer{}, bad
		case !strings.Contains(warning, bad.Error()):
			warning = strings.TrimPrefix(warning+"; "+bad.Error(), "; ")
		}
	}
	return message.Answer{Warning: warning}, err
}

func (d *Driver) ensure(ctx context.Context, of route, all []netip.Addr) (message.Answer, error) {
	changed, err := d.announce(of, all)
	if err != nil {
		return message.Answer{}, err
	}
	warning, err := d.speaker.await(ctx, all)
	return message.Answer{Here: err == nil, Changed: changed, Warning: warning}, err
}

// announce makes all the exact set of addresses announced for the instance.
func (d *Driver) announce(of route, all []netip.Addr) (changed bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recheck() // an address that the instance had may have to go
	if of.lease() <= 0 {
		return false, &message.Error{Class: message.Expired, Text: "the lease has ended"}
	}
	for _, a := range d.table.own(of, all) {
		if err := d.speaker.announce(a, of.epoch); err != nil {
			delete(d.table.routes, a)
			return changed, err
		}
		d.Log.Printf("%v is announced in epoch %d", a, of.epoch)
		changed = true
	}
	return changed, nil
}

// observe reports whether all addresses are announced here and no neighbor prefers another node.
// With no usable session it answers "not here" rather than an error; Ensure then gives the reason.
func (d *Driver) observe(group string, all []netip.Addr) message.Answer {
	d.mu.Lock()
	announced := !slices.ContainsFunc(all, func(a netip.Addr) bool {
		r := d.table.routes[a]
		return r == nil || r.group != group || !r.owned()
	})
	d.mu.Unlock()
	warning, err := d.speaker.reach(all)
	if err != nil {
		warning = err.Error()
	}
	holder := d.speaker.holder(all)
	return message.Answer{Here: announced && err == nil && holder == "", Holder: holder, Warning: warning}
}
