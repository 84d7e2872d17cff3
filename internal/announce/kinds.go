package announce

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/probe"
	"github.com/raftvip/raftvip/internal/announce/schedule"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// A Driver executes an announcer's requests for all instances that use the announcer.
type Driver interface {
	// Ask returns when the request is done or its deadline has passed. An answer that is not OK has
	// a non-nil Error. Ask may be called concurrently. Cancelling ctx abandons the request.
	Ask(ctx context.Context, r message.Request) message.Answer
	// Renew says that the lease of a group was renewed in an epoch, or has ended. It never
	// blocks.
	Renew(group string, epoch uint64)
	// Hurry cancels the backoff after failures for the next request.
	Hurry()
	// Close stops the driver and waits until it has ended.
	Close()
}

// A kind describes how to create and query the driver of a block or a command.
type kind struct {
	// settings are compared on a reload: a change replaces the driver.
	settings any
	schedule.Timing
	open func() Driver
}

// CloudProgram is the driver of all clouds, and the name of its package.
const CloudProgram = "raftvip-cloud"

// cloudRetry lets a move begin within 30 s of the end of a provider's fault.
const cloudRetry = 20 * time.Second

// bgpTimeout limits a request to raftvip-bgp, which answers without waiting for its neighbors.
const bgpTimeout = 10 * time.Second

// Intervals between preflight checks, which ask whether this node could announce the addresses as their owner.
const (
	preflightInterval    = 5 * time.Minute
	bgpPreflightInterval = 5 * time.Second
)

// kindOf selects the driver for an announcer of an instance.
func (a *Announcers) kindOf(file *config.Config, by config.Announcer, instance string) kind {
	k := kind{Timing: schedule.Timing{Timeout: bgpTimeout, Verify: config.DefaultVerifyInterval, Preflight: preflightInterval}}
	switch by.Kind {
	case config.AnnounceCloud:
		c := file.CloudOf(by)
		k.Timeout, k.Verify = c.Timeout, c.VerifyEvery(1)
		k.Retry = max(cloudRetry, message.CloudDrivers[c.Settings.Driver].Pace)
		if k = a.bundled(k, by, CloudProgram, message.Settings{Cloud: &c.Settings}); a.OpenCloud != nil {
			k.open = func() Driver { return a.OpenCloud(c.Settings) }
		}
		return k
	case config.AnnounceBGP:
		for _, b := range file.BGPs {
			if b.Settings.Name == by.Name {
				// This check is local, so it can run often. When a router shared by all nodes
				// fails, every node must know that before the owner fails and seeks a successor.
				k.Preflight = bgpPreflightInterval
				return a.bundled(k, by, "raftvip-bgp", message.Settings{BGP: &b.Settings})
			}
		}
	case config.AnnounceProbe:
		for _, p := range file.Probes {
			if p.Name == by.Name {
				k.settings = [2]any{p.Listen, p.Response}
				k.open = func() Driver {
					return probe.New(probe.Config{
						Listen: p.Listen, HTTP: p.Response == config.ProbeHTTP, Sockets: a.Sockets, Log: a.Log.With("announcer", title(by)),
						Owned: func(group string) bool { return a.leaseOf(group).epoch != 0 },
					})
				}
				return k
			}
		}
	case config.AnnounceExec:
		k.Timeout = cmp.Or(file.Raft.HookTimeout, time.Minute)
		k.settings = [2]any{by.Driver.Argv, file.Global}
		k.open = func() Driver {
			p := a.process(title(by), k.Timeout, message.Settings{}, func() (script.Command, error) {
				return script.Command{Argv: by.Driver.Argv, User: by.Driver.User, Group: by.Driver.Group, Policy: file.Global.DriverPolicy()}, nil
			})
			p.maySingle = true
			return p
		}
		return k
	}
	panic(fmt.Sprintf("announce: the configuration has no %s block %s, which it says there is", by.Kind, by.Name))
}

// bundled returns the kind for a driver program that ships with raftvip.
func (a *Announcers) bundled(k kind, by config.Announcer, program string, s message.Settings) kind {
	k.settings = s
	k.open = func() Driver {
		return a.process(title(by), k.Timeout, s, func() (script.Command, error) {
			path, err := script.LookupBundled(program)
			return script.Command{Argv: []string{path}, Own: true}, err
		})
	}
	return k
}

func (a *Announcers) process(name string, timeout time.Duration, s message.Settings, command func() (script.Command, error)) *process {
	p := &process{
		log: a.Log.With("announcer", name), runner: a.Runner, command: command, lease: a.leaseOf,
		hello: message.Request{Do: message.Hello, Node: a.Node, Settings: &s, DeadlineMS: timeout.Milliseconds()},
	}
	p.died = func() { a.running.Go(func() { a.died(p) }) }
	return p
}
