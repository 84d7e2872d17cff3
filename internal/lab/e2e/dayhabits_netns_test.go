package e2e

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// These events need a server with a file and a hook. Each also has a result that no client shows.
var (
	editAndRestart = &dayEvent{"edit the addresses and restart", partMachine | partPeer, (*day).editAndRestart}
	handDiskOver   = &dayEvent{"hand a disk over", partMachine | partPeer, (*day).handDiskOver}
	restartBoth    = &dayEvent{"restart both daemons at once", partMachine | partPeer, (*day).restartBoth}
	mistypeAddress = &dayEvent{"mistype the address and take it back", partMachine | partPeer, (*day).mistypeAddress}
	renameInstance = &dayEvent{"rename the instance and take it back", partMachine | partPeer, (*day).renameInstance}
	// failBack is a reboot whose return meets a slow stop on the peer.
	failBack = &dayEvent{"reboot beside a slow stop", partMachine | partPeer, (*day).reboot}
)

// habits returns those that can happen to the server. A proxy drains its connections, and has no disk.
func (v dayServer) habits() []*dayEvent {
	switch {
	case !v.logs:
		return nil
	case v.speaks == web{}:
		return []*dayEvent{editAndRestart, restartBoth, mistypeAddress}
	}
	return []*dayEvent{editAndRestart, restartBoth, mistypeAddress, handDiskOver}
}

// dayHook logs each state, and records when its run has ended. A machine that has a disk needs time to stop.
const (
	dayHookPath = "/usr/local/sbin/state-hook"
	dayHook     = `#!/bin/sh
logger "$@"
if [ "$3" = STOP ] && rm /run/disk; then sleep 0.3; fi
date +%s%N >"/run/entered-$3"
`
)

// entered returns when a machine's hook last ended for a state, as a number of fixed length, or "".
func (d *day) entered(m *netlab.Machine, state string) string {
	at, _ := m.Must(d.ctx, "cat /run/entered-"+state)
	return strings.TrimSpace(at)
}

// demand returns the error of this build, and only logs that of another manager.
func (d *day) demand(err error) error {
	if err != nil && d.manager != byRaftvip {
		d.t.Logf("under %s: %v", d.manager, err)
		return nil
	}
	return err
}

// editAndRestart adds an address and removes it again, as an Ansible role does with one machine at a time.
func (d *day) editAndRestart(first *netlab.Machine) error {
	added := d.lab.VIP4(20)
	apply := func(edit string, want int) error {
		for _, m := range []*netlab.Machine{first, d.peerOf(first)} {
			if err := d.enter(m, "sed -i '"+edit+"' FILE && systemctl restart DAEMON"); err != nil {
				return err
			}
			time.Sleep(eventLasts)
		}
		owners, err := d.lab.Owners(added)
		if len(owners) != want {
			return d.demand(fmt.Errorf("after the edit %q, %v answer for %s", edit, owners, added))
		}
		return err
	}
	return errors.Join(apply(`/virtual_router_id/a virtual_ipaddress_excluded {\n`+added.String()+`/24\n}`, 1), apply("/_excluded/,/}/d", 0))
}

// mistypeAddress gives one machine a wrong address. The owner's daemon restarts before the operator notices.
func (d *day) mistypeAddress(m *netlab.Machine) error {
	err := d.enter(m, "sed -i 's,^ 192.0.2.10/, 192.0.2.19/,' FILE && systemctl restart DAEMON")
	time.Sleep(2 * eventLasts)
	err = errors.Join(err, stopDaemon.do(d, d.first))
	time.Sleep(2 * eventLasts)
	if lost := d.client.request(); lost != nil {
		err = errors.Join(err, d.demand(fmt.Errorf("one wrong file has cost the address: %w", lost)))
	}
	return errors.Join(err, d.enter(m, "sed -i 's,^ 192.0.2.19/, 192.0.2.10/,' FILE && systemctl reload DAEMON"))
}

func (d *day) renameInstance(m *netlab.Machine) error {
	const reload = " FILE && systemctl reload DAEMON"
	return undone(2*eventLasts, "sed -i s/MAIN/MIAN/"+reload, "sed -i s/MIAN/MAIN/"+reload)(d, m)
}

// stopsEnded returns an error while a machine is still stopping the server.
func (d *day) stopsEnded(*site) error {
	const ended = "! systemctl is-active SERVICE | grep deactivating"
	return errors.Join(d.enter(d.pair[0], ended), d.enter(d.pair[1], ended))
}

// handDiskOver stops the daemon of the owner, whichever machine was drawn.
func (d *day) handDiskOver(*netlab.Machine) error {
	err := undone(eventLasts, "touch /run/disk && systemctl stop DAEMON", "systemctl start DAEMON")(d, d.first)
	if released, taken := d.entered(d.first, "STOP"), d.entered(d.second, "MASTER"); err == nil && (released == "" || taken < released) {
		return d.demand(fmt.Errorf("the disk was taken at %q, and released at %q", taken, released))
	}
	return err
}

func (d *day) restartBoth(*netlab.Machine) error {
	before, restarted := d.entered(d.second, "MASTER"), make(chan error)
	for _, m := range d.pair {
		go func() { restarted <- d.enter(m, "systemctl restart DAEMON") }()
	}
	err := errors.Join(<-restarted, <-restarted)
	time.Sleep(eventLasts)
	switch {
	case err != nil || d.entered(d.second, "MASTER") == before:
		return err
	case d.manager != byRaftvip:
		return d.demand(errors.New("the standby was promoted"))
	}
	return d.excusePromotion()
}

// excusePromotion counts a promotion that earlyStandby permits, and returns an error for any other.
func (d *day) excusePromotion() error {
	owner, unknownOwner := d.daemonStart(d.first)
	standby, unknownStandby := d.daemonStart(d.second)
	st, unasked := askDaemon[api.Status](d.ctx, d.second, api.PathStatus)
	if err := errors.Join(unknownOwner, unknownStandby, unasked); err != nil {
		return fmt.Errorf("the standby was promoted: %w", err)
	}
	lead, timeout := owner.Sub(standby), time.Duration(st.Cluster.HeartbeatTimeout*float64(time.Second))
	if !isEarlyStandby(lead, timeout, d.server.prefersFirst) {
		return fmt.Errorf("the standby was promoted; it started %v before the owner, and the heartbeat timeout is %v", lead, timeout)
	}
	d.t.Logf("the standby started %v before the owner, and was promoted", lead)
	d.earlyStandbys++
	return nil
}

// daemonStart returns when raftvip became ready. The machines share their clock.
func (d *day) daemonStart(m *netlab.Machine) (time.Time, error) {
	at, err := m.Must(d.ctx, "systemctl show --timestamp=us+utc -P ActiveEnterTimestamp raftvip")
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse("Mon 2006-01-02 15:04:05.000000 MST", strings.TrimSpace(at))
}
