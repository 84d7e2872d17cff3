package e2e

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A dayEvent happens to a machine, and undoes itself. It runs beside others, so it returns its error.
type dayEvent struct {
	name  string
	takes part
	do    func(*day, *netlab.Machine) error
}

// A part is what an event needs for itself. Two events on one machine must take different parts.
type part int

const (
	partService part = 1 << iota
	partDaemon
	partBackend
	partMachine = partService | partDaemon | partBackend
	// partPeer extends the other parts to both machines.
	partPeer part = 1 << iota
)

const (
	// eventLasts is the time from the beginning of an event until it is undone.
	eventLasts = 8 * time.Second
	// backendLostFor is long enough for clients that stay on the failed node to stand out.
	backendLostFor = 16 * time.Second
)

var (
	restartService = &dayEvent{"restart the service", partService, typed("systemctl restart SERVICE")}
	reloadService  = &dayEvent{"reload the service", partService, typed("systemctl reload-or-restart SERVICE")}
	stopService    = &dayEvent{"stop the service", partService, undone(eventLasts, "systemctl stop SERVICE", "systemctl start SERVICE")}
	interruptStop  = &dayEvent{"interrupt a stop", partService, undone(2*time.Second, "systemctl stop --no-block SERVICE", "systemctl start SERVICE")}
	restartDaemon  = &dayEvent{"restart the daemon", partDaemon, typed("systemctl restart DAEMON")}
	reloadDaemon   = &dayEvent{"reload the daemon", partDaemon, typed("systemctl reload --no-block DAEMON")}
	stopDaemon     = &dayEvent{"stop the daemon", partDaemon, undone(eventLasts, "systemctl stop DAEMON", "systemctl start DAEMON")}
	reboot         = &dayEvent{"reboot", partMachine, (*day).reboot}
	pauseMachine   = &dayEvent{"pause", partMachine, (*day).pause}
	losePower      = &dayEvent{"lose power", partMachine, (*day).losePower}
	slowBackend    = &dayEvent{"slow backend", partBackend, func(d *day, m *netlab.Machine) error { return d.server.speaks.slowDown(d, m) }}
	fillFrontend   = &dayEvent{"full frontend", partBackend | partService, (*day).fillFrontend}
	testFailover   = &dayEvent{"test failover five times", partMachine | partPeer, (*day).testFailover}
	loseBackend    = &dayEvent{"lost backend", partBackend, undone(backendLostFor,
		"nft 'table inet fault { chain c { type filter hook output priority 0; tcp dport 8080 tcp flags syn reject with tcp reset; }; }'",
		"nft delete table inet fault")}
)

var dayEvents = []*dayEvent{
	restartService, reloadService, stopService, interruptStop, restartDaemon, reloadDaemon, stopDaemon,
	reboot, pauseMachine, losePower, slowBackend, loseBackend, fillFrontend, testFailover,
}

// enter runs a command in which SERVICE and DAEMON stand for the site's units, and FILE for the daemon's file.
func (d *day) enter(m *netlab.Machine, line string) error {
	daemon, file := "raftvip", ownFile
	if d.manager == byKeepalived {
		daemon, file = "keepalived", keepalivedFile
	}
	_, err := m.Must(d.ctx, strings.NewReplacer("SERVICE", d.server.service, "DAEMON", daemon, "FILE", file).Replace(line))
	return err
}

func typed(line string) func(*day, *netlab.Machine) error {
	return func(d *day, m *netlab.Machine) error { return d.enter(m, line) }
}

// undone runs a command, and another one after a time or as soon as the first has returned.
func undone(after time.Duration, do, undo string) func(*day, *netlab.Machine) error {
	return func(d *day, m *netlab.Machine) error {
		due := time.After(after)
		err := d.enter(m, do)
		<-due
		return errors.Join(err, d.enter(m, undo))
	}
}

func (d *day) reboot(m *netlab.Machine) error {
	return d.switchOff(m, 2*time.Second, func() error { return m.Shutdown(d.ctx) })
}

func (d *day) losePower(m *netlab.Machine) error { return d.switchOff(m, 2*eventLasts, m.LosePower) }

func (d *day) switchOff(m *netlab.Machine, lasts time.Duration, off func() error) error {
	defer d.programs[m].end()()
	if err := off(); err != nil {
		return err
	}
	time.Sleep(lasts)
	return m.PowerOn(d.ctx, func() { d.connect(m) })
}

func (d *day) pause(m *netlab.Machine) error {
	defer d.programs[m].end()()
	return m.Pause(time.Second)
}

// fillFrontend takes all sessions of a machine's server with clients that send nothing.
func (d *day) fillFrontend(m *netlab.Machine) error {
	own := dialer{from: d.lab.Client(0), to: m.Host.Addr4(netlab.Front), port: d.server.speaks.port()}
	for range daySessions {
		conn, err := own.dial(longPatience)
		if err != nil {
			return fmt.Errorf("fill the frontend of %s: %w", m.Name, err)
		}
		defer conn.Close()
	}
	time.Sleep(eventLasts)
	return nil
}

// testFailover kills the service on alternate machines. A stop would wait for the connections, and slow the operator down.
func (d *day) testFailover(m *netlab.Machine) error {
	const kill = "{ systemctl kill --signal KILL SERVICE; systemctl stop SERVICE; }"
	for range 5 {
		next := time.After(operatorsPause)
		if err := undone(3*time.Second, kill, "systemctl start SERVICE")(d, m); err != nil {
			return err
		}
		<-next
		m = d.peerOf(m)
	}
	return nil
}
