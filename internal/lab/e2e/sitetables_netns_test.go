package e2e

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// At largeTablesSite, a daemon that reads the host's tables takes the only processor from the service.
// The tracked HAProxy listens behind nginx on the machine's own address, so it looks misbound.
var largeTablesSite = &siteKind{name: "large tables", hasLargeTables: true, flags: quickFlags, file: guideFile}

// idleWhile outlasts the period in which a daemon looks at its host. No draw has it.
var idleWhile = &chore{name: "half a minute passes", isFree: true, do: func(*week, *netlab.Machine) { time.Sleep(30 * time.Second) }}

const frontingNginx = `pid /run/nginx.pid;
events {}
http {
    access_log off;
    server {
        listen 80;
        location / { proxy_pass http://%s; }
    }
}
`

// startBusyServer is week.startServer for largeTablesSite.
func (w *week) startBusyServer(m *netlab.Machine) {
	w.fillTables(m, netlab.LargeTables)
	// Unlike Machine.UseProcessor, a drop-in for all services lasts through a boot.
	must(w.t, m.WriteFile("/etc/systemd/system/service.d/lab.conf", fmt.Sprintf("[Service]\nCPUAffinity=%d\n", w.processorOf(m)), 0o644))
	own := fmt.Sprint(m.Host.Addr4(netlab.Front), ":8080")
	must(w.t, m.WriteFile(nginxServer.path, fmt.Sprintf(frontingNginx, own), 0o644))
	w.startHAProxy(m, fmt.Sprintf(namingHAProxy, own, m.Name), "nginx")
}

// fillTables uses the machine's own processor, so that its peer does not stall.
func (w *week) fillTables(m *netlab.Machine, tables netlab.Tables) {
	must(w.t, m.Host.FillTables(w.ctx, tables, "taskset", "-c", fmt.Sprint(w.processorOf(m))))
}

// processorOf gives each machine a processor of its own, if there are enough.
func (w *week) processorOf(m *netlab.Machine) int {
	var allowed unix.CPUSet
	must(w.t, unix.SchedGetaffinity(0, &allowed))
	var all []int
	for cpu := 0; len(all) < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			all = append(all, cpu)
		}
	}
	return all[slices.Index(w.pair, m)%len(all)]
}

// boot powers a machine on. A firewall's rules return at a boot, but the connections do not.
func (w *week) boot(m *netlab.Machine) {
	must(w.t, m.PowerOn(w.ctx, func() {
		w.connect(m)
		if w.kind.hasLargeTables {
			w.fillTables(m, netlab.Tables{Rules: netlab.LargeTables.Rules, Blocked: netlab.LargeTables.Blocked})
		}
	}))
}
