package daemontest

import (
	"context"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
)

// CloudDelay is how long the provider takes for a move. It delivers to the old holder, and names it, until then.
const CloudDelay = 5 * time.Second

// A Cloud is the provider behind every cloud block and behind --cloud. Its API is at the Router.
type Cloud struct {
	w *World
	// The fields below are guarded by w.mu.
	// next has the target of each address's last request.
	holders, next   map[netip.Addr]*Machine
	fault           CloudFault
	moves, requests int
}

// A CloudFault is what the API does wrong.
type CloudFault int

// The faults of the API.
const (
	CloudWorks CloudFault = iota
	CloudFails
	CloudHangs
	CloudDenies
)

// Set breaks or repairs the API.
func (c *Cloud) Set(f CloudFault) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.fault = f
}

// Holder returns the machine to which the provider delivers an address, or nil.
func (c *Cloud) Holder(addr netip.Addr) *Machine {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	return c.holders[addr]
}

// Counts returns how many moves and requests there were since the last call.
func (c *Cloud) Counts() (moves, requests int) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	moves, requests, c.moves, c.requests = c.moves, c.requests, 0, 0
	return moves, requests
}

// cloudDriver is the announce.Driver of a process.
type cloudDriver struct{ *process }

func (p *process) openCloud(message.Cloud) announce.Driver { return cloudDriver{p} }

func (cloudDriver) Renew(string, uint64) {}
func (cloudDriver) Hurry()               {}
func (cloudDriver) Close()               {}

func (d cloudDriver) Ask(ctx context.Context, r message.Request) message.Answer {
	if r.Do == message.Release {
		return message.Answer{OK: true}
	}
	answer, takes := d.serve(r)
	if err := wait.Sleep(ctx, takes); err != nil {
		return failure(message.Retryable, err.Error())
	}
	return answer
}

func failure(class message.Class, text string) message.Answer {
	return message.Answer{Error: &message.Error{Class: class, Text: text}}
}

// serve accepts a request. A move takes effect even if the caller dies meanwhile.
func (d cloudDriver) serve(r message.Request) (a message.Answer, takes time.Duration) {
	const roundTrip = 50 * time.Millisecond
	c, cuts := d.w.Cloud, d.w.Net.cuts
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.requests++
	switch cutOff := cuts[Direction{d.IP, Router}] > 0 || cuts[Direction{Router, d.IP}] > 0; {
	case d.dead, c.fault == CloudFails:
		return failure(message.Retryable, "internal error"), roundTrip
	case cutOff, c.fault == CloudHangs:
		return failure(message.Retryable, "no answer"), time.Duration(r.DeadlineMS) * time.Millisecond
	case c.fault == CloudDenies:
		return failure(message.Auth, "not authorized"), roundTrip
	}
	a, takes = message.Answer{OK: true, Here: true}, roundTrip
	for _, at := range r.Addresses {
		switch holder := c.holders[at.Address]; {
		case holder == d.Machine:
		case r.Do == message.Ensure:
			a.Changed, takes = true, CloudDelay+roundTrip
			if c.next[at.Address] != d.Machine {
				c.next[at.Address], c.moves = d.Machine, c.moves+1
			}
			time.AfterFunc(CloudDelay, func() {
				c.w.mu.Lock()
				defer c.w.mu.Unlock()
				c.w.Say("the cloud delivers %v to %s", at.Address, d.Name)
				c.holders[at.Address] = d.Machine
			})
		default:
			a.Here, a.Holder = false, holder.String()
		}
	}
	return a, takes
}
