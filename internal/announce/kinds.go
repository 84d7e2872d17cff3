package announce

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/probe"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// A Driver carries out what is asked of an announcer, for all instances that name it.
type Driver interface {
	// Ask returns when a request has been carried out or its deadline is over. Of an answer that
	// is not OK the error is not nil. Several may be asked at a time. The end of ctx says that
	// nobody waits any more.
	Ask(ctx context.Context, r message.Request) message.Answer
	// Renew says that the lease of a group was renewed in an epoch, or has ended. It never
	// blocks.
	Renew(group string, epoch uint64)
	// Hurry says that the next request must not wait for a pause after failures.
	Hurry()
	// Close ends it, and returns when nothing of it is left.
	Close()
}

// A kind is how the driver of a block, or of a command, is made and asked.
type kind struct {
	// settings are compared: with others the driver is another one.
	settings any
	// timeout is for an answer, verify the time between two looks at who has the addresses.
	timeout, verify time.Duration
	// ready is the time between two questions whether this node could announce them.
	ready time.Duration
	open  func() Driver
}

// bgpTimeout is for an answer of raftvip-bgp, which waits for nobody.
const bgpTimeout = 10 * time.Second

// kindOf chooses what carries out an announcer of an instance.
func (a *Announcers) kindOf(file *config.Config, by config.Announcer, instance string) kind {
	k := kind{timeout: bgpTimeout, verify: config.DefaultVerifyInterval, ready: preflightInterval}
	switch by.Kind {
	case config.AnnounceCloud:
		for _, c := range file.Clouds {
			if c.Settings.Name == by.Name {
				k.timeout, k.verify = c.Timeout, c.VerifyInterval
				return a.part(k, by, "raftvip-cloud", message.Settings{Cloud: &c.Settings})
			}
		}
	case config.AnnounceBGP:
		for _, b := range file.BGPs {
			if b.Settings.Name == by.Name {
				// It asks nobody. When a router of all nodes fails, each is to know that it has
				// none before the owner has failed and looks for a better one.
				k.ready = preflightAgain
				return a.part(k, by, "raftvip-bgp", message.Settings{BGP: &b.Settings})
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
		k.timeout = file.Raft.HookTimeout
		k.settings = [2]any{by.Driver.Argv, file.Global}
		k.open = func() Driver {
			p := a.process(title(by), k.timeout, message.Settings{}, func() (script.Command, error) {
				return script.Command{Argv: by.Driver.Argv, User: by.Driver.User, Group: by.Driver.Group, Policy: file.Global.ScriptPolicy()}, nil
			})
			p.maySingle = true
			return p
		}
		return k
	}
	panic(fmt.Sprintf("announce: the configuration has no %s block %s, which it says there is", by.Kind, by.Name))
}

// part is a driver that belongs to raftvip.
func (a *Announcers) part(k kind, by config.Announcer, program string, s message.Settings) kind {
	k.settings = s
	k.open = func() Driver {
		return a.process(title(by), k.timeout, s, func() (script.Command, error) {
			path, err := findProgram(program)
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

// libexec is where packages put programs that people do not start.
const libexec = "/usr/libexec/raftvip"

// findProgram finds a driver that belongs to raftvip: beside this program, so that both are of one
// release, then in PATH, then in libexec.
func findProgram(name string) (string, error) {
	own, err := os.Executable()
	beside := filepath.Dir(own)
	if err == nil {
		if path, err := script.LookupCommand(filepath.Join(beside, name)); err == nil {
			return path, nil
		}
	}
	for _, at := range []string{name, filepath.Join(libexec, name)} {
		if path, err := script.LookupCommand(at); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed: it is neither in %s, nor in PATH, nor in %s", name, beside, libexec)
}
