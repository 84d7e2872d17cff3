package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	pacemakerSection = "pacemaker"
	servedPacemaker  = "Pacemaker"

	machineDies  = "its machine loses power"
	managerStops = "keeps running, and Pacemaker is stopped"
)

// corosyncFile has raftvip's default timeout for its token. Its last two blocks leave out what a lab machine may not do.
const corosyncFile = `totem {
    version: 2
    cluster_name: bench
    token: %d
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
nodelist {
%s}
resources {
    watchdog_device: off
}
system {
    sched_rr: no
    move_to_root_cgroup: no
    allow_knet_handle_fallback: yes
}
`

// corosyncPriority is that of raftvip's unit.
const corosyncPriority = "[Service]\nCPUSchedulingPolicy=rr\nCPUSchedulingPriority=1\n"

// pacemakerResources run HAProxy on both nodes. The address leaves a node at the first failed monitor, and waits for no fence device.
const pacemakerResources = `<configuration>
  <crm_config>
    <cluster_property_set id="options">
      <nvpair id="fencing" name="stonith-enabled" value="false"/>
      <nvpair id="first-election" name="dc-deadtime" value="3s"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-parameters"><nvpair id="ip" name="ip" value="%v"/></instance_attributes>
      <meta_attributes id="address-options"><nvpair id="stays" name="resource-stickiness" value="100"/></meta_attributes>
    </primitive>
    <clone id="balancers">
      <primitive id="haproxy" class="systemd" type="haproxy">
        <meta_attributes id="haproxy-options"><nvpair id="leaves" name="migration-threshold" value="1"/></meta_attributes>
        <operations><op id="haproxy-monitor" name="monitor" interval="1s"/></operations>
      </primitive>
    </clone>
  </resources>
  <constraints><rsc_colocation id="served" rsc="address" with-rsc="balancers" score="INFINITY"/></constraints>
</configuration>`

// leaveHAProxyToPacemaker also provides D-Bus, through which Pacemaker controls a unit.
const leaveHAProxyToPacemaker = `printf '[Service]\nRestart=no\n' >/etc/systemd/system/haproxy.service.d/pacemaker.conf &&
	systemctl unmask dbus.service dbus.socket && systemctl start dbus`

// byPacemaker is two nodes of Debian's Pacemaker and Corosync.
type byPacemaker struct{}

func (byPacemaker) name() string { return servedPacemaker }

// ready limits crmadmin, which sometimes hangs although the pair is healthy.
func (byPacemaker) ready() string {
	return `sleep 0.5; test "$(crm_resource --locate --quiet --resource balancers | wc -l)" = 2 &&
		dc=$(timeout 2 crmadmin --quiet --dc_lookup) && timeout 2 crmadmin --quiet --status "$dc" 2>&1 | grep -q S_IDLE`
}

func (byPacemaker) start(ctx context.Context, _ *netlab.Lab, machines []*netlab.Machine) error {
	var nodes strings.Builder
	for i, m := range machines {
		fmt.Fprintf(&nodes, "    node {\n        name: %s\n        nodeid: %d\n        ring0_addr: %v\n    }\n", m.Name, i+1, m.Host.Addr4(netlab.Front))
	}
	const cib = "/var/lib/pacemaker/cib/cib.xml"
	configure := fmt.Sprintf("cibadmin --empty >%[1]s && CIB_file=%[1]s cibadmin --replace --scope configuration --xml-text '%s'", cib, fmt.Sprintf(pacemakerResources, serviceVIP))
	for _, m := range machines {
		err := errors.Join(
			m.WriteFile("/etc/corosync/corosync.conf", fmt.Sprintf(corosyncFile, defaultHeartbeat.Milliseconds(), &nodes), 0o644),
			m.WriteFile("/etc/systemd/system/corosync.service.d/priority.conf", corosyncPriority, 0o644))
		if err == nil {
			_, err = m.Must(ctx, leaveHAProxyToPacemaker+" && "+configure+" && systemctl start pacemaker")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func pacemakerVersion(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "pacemakerd", "--version").Output()
	line, _, _ := strings.Cut(string(out), "\n")
	return line, err
}

func (b *bench) pacemakerSteps() []step {
	if b.rep.Pacemaker == "" {
		return nil
	}
	const start = "systemctl start pacemaker"
	events := serviceResults{
		{Event: killed, command: kill, mend: "crm_resource --cleanup"},
		{Event: managerStops, command: "systemctl --no-block stop pacemaker", mend: "systemctl stop pacemaker && " + start},
		{Event: machineDies, losesPower: true, mend: start},
	}
	for _, e := range events {
		e.by, e.trials, e.lasts, e.every = byPacemaker{}, b.n, 4*time.Second, slowClient
	}
	b.rep.Service = append(b.rep.Service, events...)
	return b.eventSteps(pacemakerSection, events)
}

func (r *report) publishPacemaker(w io.Writer) {
	if r.Pacemaker == "" {
		return
	}
	t := table("On the owner", r.Pacemaker)
	t.add("power loss", r.Service.cell(servedPacemaker, machineDies).withN())
	t.add("HAProxy is killed", r.Service.cell(servedPacemaker, killed).withN())
	t.add("the daemon is stopped", r.Service.cell(servedPacemaker, managerStops).withN())
	t.write(w)
}
