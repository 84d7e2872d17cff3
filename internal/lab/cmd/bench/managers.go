package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A manager keeps serviceVIP in front of HAProxy, on machines with systemd. Events with equal managers share their machines.
type manager interface {
	name() string
	start(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error
	// ready is a command that succeeds on the first machine when a trial may begin.
	ready() string
}

const checkedURL = "http://127.0.0.1/"

// byRaftvip is the quick start, or a variant of it.
type byRaftvip struct {
	three, checksURL, drains bool
	// drainFor replaces the default time for draining.
	drainFor time.Duration
	// sync is added to each fsync of the daemon.
	sync time.Duration
	// apart gives each machine a processor of its own.
	apart bool
	// older and binary are the name and the program of an older build, or empty.
	older, binary string
}

// slowDisk is a drop-in for the unit. With --seccomp-bpf, strace stops the daemon at no other system call.
const slowDisk = `[Service]
SystemCallFilter=
CapabilityBoundingSet=CAP_SYS_PTRACE
ExecStart=
ExecStart=strace -D -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=%d /usr/sbin/raftvip run
`

func (r byRaftvip) name() string {
	switch {
	case r.three:
		return servedThree
	case r.apart:
		return servedPair + processorEach
	}
	return cmp.Or(r.older, servedPair)
}

func (byRaftvip) ready() string { return "sleep 0.3; raftvip status --check" }

func (r byRaftvip) start(ctx context.Context, _ *netlab.Lab, machines []*netlab.Machine) error {
	if r.apart {
		if _, err := setApart(machines); err != nil {
			return err
		}
	}
	args := fmt.Sprintf("--vip %v/24", serviceVIP)
	if r.checksURL {
		args += " --check " + checkedURL
	}
	if r.drains {
		args = ""
		for _, m := range machines {
			file := fmt.Sprintf("vrrp_instance WEB {\n virtual_ipaddress { %v/24 }\n drain_connections 20\n}\n", serviceVIP)
			if err := m.WriteFile("/etc/raftvip/raftvip.conf", file, 0o640); err != nil {
				return err
			}
		}
	}
	if r.sync > 0 {
		for _, m := range machines {
			if err := m.WriteFile("/etc/systemd/system/raftvip.service.d/disk.conf", fmt.Sprintf(slowDisk, r.sync.Microseconds()), 0o644); err != nil {
				return err
			}
		}
	}
	printed, err := machines[0].Must(ctx, "raftvip init --service haproxy --now "+args)
	if err != nil {
		return err
	}
	ticket, err := e2e.TicketFrom(printed)
	for _, m := range machines[1:] {
		if err == nil {
			_, err = m.Must(ctx, "raftvip join lb1 --now --token "+ticket.Token)
		}
	}
	if err == nil && r.drainFor > 0 {
		_, err = machines[0].Must(ctx, fmt.Sprint("raftvip set --drain ", r.drainFor))
	}
	return err
}

// A keepalivedCheck is the body of a vrrp_script, or processEvents.
type keepalivedCheck string

const (
	processEvents keepalivedCheck = "vrrp_track_process"
	// pgrepCheck is the most common check of public files.
	pgrepCheck keepalivedCheck = `script "/usr/bin/pgrep -x haproxy"
    interval 2`
	// curlCheck has the timing of "raftvip init --check".
	curlCheck keepalivedCheck = `script "/usr/bin/curl -fsm1 -o /dev/null ` + checkedURL + `"
    interval 1
    fall 2`
)

// With weight 0, a master whose check fails resigns at once. With another weight, its backup would wait for three adverts.
const keepalivedFile = `global_defs {
    vrrp_version 3
    script_user root
` + trial.KeepalivedTuning + `}
%s haproxy {
    %s
    weight 0
}
vrrp_instance WEB {
    interface eth0
    virtual_router_id 51
    priority %d
    advert_int %v
    unicast_peer {
        %v
    }
    virtual_ipaddress {
        %v/24
    }
    %s {
        haproxy
    }
    %s
}
`

// byKeepalived is a pair with the settings of keepalivedAt.
type byKeepalived struct {
	advert time.Duration
	check  keepalivedCheck
}

// keepalivedApart tracks HAProxy's processes, on machines with a processor each.
type keepalivedApart struct{ byKeepalived }

func (k keepalivedApart) name() string { return k.byKeepalived.name() + processorEach }

func (k byKeepalived) name() string {
	if k.advert == sameDetection.Advert {
		return servedTheirs
	}
	return fmt.Sprintf("keepalived, %v s", k.advert.Seconds())
}

func (byKeepalived) ready() string {
	return fmt.Sprintf("sleep 0.3; ip address | grep -q %v", serviceVIP)
}

// file returns the configuration of one machine of a pair, with a further line for its instance.
func (k byKeepalived) file(machines []*netlab.Machine, i int, further string) string {
	block, body, tracker := "vrrp_script", string(k.check), "track_script"
	if k.check == processEvents {
		// HAProxy is a master and a worker, and the end of either counts.
		block, body, tracker = "vrrp_track_process", "process haproxy-"+machines[i].Name+"\n    quorum 2", "track_process"
	}
	peer := machines[1-i].Host.Addr4(netlab.Front)
	return fmt.Sprintf(keepalivedFile, block, body, keepalivedAt(k.advert).Priority(i), k.advert.Seconds(), peer, serviceVIP, tracker, further)
}

// nameHAProxy gives HAProxy's processes the name of their machine, because process events are those of all machines.
const nameHAProxy = `ln -s haproxy /usr/sbin/haproxy-$(hostname) &&
	sed "s,/usr/sbin/haproxy,&-$(hostname)," /lib/systemd/system/haproxy.service >/etc/systemd/system/haproxy.service &&
	systemctl daemon-reload && systemctl restart haproxy`

func (k byKeepalived) start(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) (err error) {
	for i, m := range machines {
		if file := k.file(machines, i, ""); k.check != processEvents {
			_, err = m.Must(ctx, "echo '"+file+"' >/etc/keepalived/keepalived.conf && systemctl restart keepalived")
		} else if _, err = m.Must(ctx, nameHAProxy); err == nil {
			_, err = lab.StartTrackingKeepalived(m.Host, file)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (k keepalivedApart) start(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	processors, err := setApart(machines)
	if err != nil {
		return err
	}
	for i, m := range machines {
		if _, err := m.Must(ctx, nameHAProxy); err != nil {
			return err
		}
		p, err := lab.StartTrackingKeepalived(m.Host, k.file(machines, i, ""))
		if err == nil {
			err = confine(ctx, p, processors[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
