package e2e

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// These events need a server with a file and a hook. Each also has a result that no client shows.
var (
	editAndRestart = &dayEvent{"edit the addresses and restart", partMachine | partPeer, (*day).editAndRestart}
	handDiskOver   = &dayEvent{"hand a disk over", partMachine | partPeer, (*day).handDiskOver}
	restartBoth    = &dayEvent{"restart both daemons at once", partMachine | partPeer, (*day).restartBoth}
)

// habits returns those that can happen to the server. A proxy drains its connections, and has no disk.
func (v dayServer) habits() []*dayEvent {
	switch {
	case !v.logs:
		return nil
	case v.speaks == web{}:
		return []*dayEvent{editAndRestart, restartBoth}
	}
	return []*dayEvent{editAndRestart, restartBoth, handDiskOver}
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
	file, added := ownFile, d.lab.VIP4(20)
	if d.manager == byKeepalived {
		file = keepalivedFile
	}
	apply := func(edit string, want int) error {
		for _, m := range []*netlab.Machine{first, d.peerOf(first)} {
			if err := d.enter(m, "sed -i '"+edit+"' "+file+" && systemctl restart DAEMON"); err != nil {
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
	if err == nil && d.entered(d.second, "MASTER") != before {
		return d.demand(errors.New("the standby was promoted"))
	}
	return err
}
