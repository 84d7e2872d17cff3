package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// startMasterFirst starts keepalived on all machines, and returns when the first one alone has the addresses.
func (f *fleet) startMasterFirst(vips ...netip.Addr) {
	for _, m := range f.machines {
		f.run(m, "systemctl enable --now keepalived")
		for _, vip := range vips {
			f.prints(f.machines[0], "ip address", vip.String()+"/")
		}
	}
	f.forgetHooks()
}

// oneWayPromotion starts Redis with a replica on lb2, and returns a client whose check finds lost keys.
// The hooks of lb2 follow its state, and lb1 never becomes a replica.
func (f *fleet) oneWayPromotion() (_ openClient, lostKeys func() error) {
	f.runAll(`printf 'bind 0.0.0.0\nprotected-mode no\nrequirepass secret\nmasterauth secret\nsave ""\n' >>/etc/redis/redis.conf && systemctl restart redis-server`)
	const admin = "redis-cli --no-auth-warning -a secret replicaof "
	follow := admin + f.machines[0].Host.Addr4(netlab.Front).String() + " 6379"
	must(f.t, f.machines[0].WriteFile("/root/role", "#!/bin/sh\n/root/count $1\n", 0o755))
	must(f.t, f.machines[1].WriteFile("/root/role", fmt.Sprintf("#!/bin/sh\n/root/count $1\nif [ $1 = master ]; then %sno one; else %s; fi\n", admin, follow), 0o755))
	writer := &redisClient{host: f.lab.Client(0)}
	return openClient{"a writer to Redis", writer.request, 20 * time.Millisecond}, writer.findLostKeys
}

func TestMigrationInPlaceUnderRealClients(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.installCounters()
	f.startBalancers()
	writer, lostKeys := f.oneWayPromotion()
	for i, m := range f.machines {
		hooks := append([]string{`notify_master "/root/role master"`, `notify_backup "/root/role backup"`}, countedHooks...)
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", VIPs: []netip.Addr{documentedVIP}, More: hooks}
		must(t, m.WriteFile(keepalivedFile, "global_defs {\n"+countedGlobals+"\n}\n"+in.Conf(), 0o644))
	}
	f.startMasterFirst(documentedVIP)
	clients := slices.Concat(f.webClients(documentedVIP, lb1), f.sqlClients(), []openClient{writer})

	f.inPlace("the migration", clients, func() {
		if said := f.tells(lb1, nextLine(f.tells(lb2, "raftvip migrate"))); !strings.Contains(said, "run: raftvip drill") {
			t.Error("migrate does not offer a drill")
		}
		f.awaitHealthyPair()
	})
	f.wantNoMoveInHistory(lb2)
	f.inPlace("the way back", clients, func() {
		f.tells(lb2, "raftvip migrate --undo")
		f.tells(lb1, "raftvip migrate --undo")
		time.Sleep(4 * time.Second) // a backup that has lost its master would take over
	})
	must(t, lostKeys())

	f.run(lb1, endKeepalived)
	f.prints(lb1, "cat /root/hooks", "ran stop")
	f.prints(lb2, "cat /root/hooks", "ran master")
	f.prints(lb2, "cat /root/hooks", `read INSTANCE "VI_1" MASTER`)
}

// routerFile has both families, a sync group, routes and rules. It takes a priority, an IPv6 address and an IPv6 gateway.
const routerFile = `global_defs {
` + countedGlobals + `
vrrp_version 3
}
vrrp_sync_group both {
group {
four
six
}
notify "/root/count group"
}
static_routes {
198.18.9.0/24 via 192.0.2.1 dev eth0
}
vrrp_instance four {
interface eth0
virtual_router_id 51
priority %[1]d
nopreempt
virtual_ipaddress {
192.0.2.10/24
198.18.1.1/24
198.18.1.2/24 label eth0:b
}
virtual_routes {
198.18.2.0/24 via 198.18.1.9 src 198.18.1.1
198.18.3.0/24 dev eth0 protocol static
}
virtual_rules {
from 198.18.1.0/24 table 7 priority 77
}
notify "/root/count four"
}
vrrp_instance six {
interface eth0
virtual_router_id 52
priority %[1]d
nopreempt
virtual_ipaddress {
fe80::10/64
%[2]v/64
}
virtual_routes {
2001:db8:77::/64 via %[3]v dev eth0
}
notify_master "/root/count six"
}
`

// The owner goes back first, and the kernel of a guest may be unable to mark an address in place.
func TestMigrationInPlaceKeepsAddressesAndRoutes(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.installCounters()
	f.startBalancers()
	vip6 := f.lab.VIP6(100)
	for i, m := range f.machines {
		must(t, m.WriteFile(keepalivedFile, fmt.Sprintf(routerFile, 150-50*i, vip6, f.lab.Client(0).Addr6(netlab.Front)), 0o644))
	}
	f.startMasterFirst(documentedVIP, vip6)
	kernelOf := func(m *netlab.Machine) string {
		const list = `{ ip -o address show dev eth0 | awk '{ print $4 }'; ip route show table all; ip rule; } | sed -E 's/ proto [^ ]+//; s/ +$//' | sort`
		return f.run(m, list)
	}
	master, backup := kernelOf(lb1), kernelOf(lb2)
	asBefore := func(after string) {
		t.Helper()
		if got, standby := kernelOf(lb1), kernelOf(lb2); got != master || standby != backup {
			t.Errorf("after %s, the kernels have\n%s\n%s\nwant\n%s\n%s", after, got, standby, master, backup)
		}
	}
	clients := append(f.webClients(documentedVIP, lb1), f.webClients(vip6, lb1)...)
	migrate := func() {
		f.tells(lb1, nextLine(f.tells(lb2, "raftvip migrate")))
		f.awaitHealthyPair()
	}

	f.inPlace("the migration", clients, migrate)
	asBefore("the migration")
	f.wantNoMoveInHistory(lb1)
	f.inPlace("the way back", clients, func() {
		f.tells(lb1, "raftvip migrate --undo")
		f.wantNoMoveInHistory(lb2)
		f.tells(lb2, "raftvip migrate --undo")
	})
	f.run(lb1, "raftvip cleanup")
	asBefore("the way back")
	f.inPlace("the second migration", clients, migrate)

	// The cleanup after a crash finds only what has raftvip's mark.
	f.run(lb1, "mkdir -p /run/systemd/system/raftvip.service.d && printf '[Service]\\nRestart=no\\n' >/run/systemd/system/raftvip.service.d/once.conf && "+
		"systemctl daemon-reload && kill -9 $(systemctl show --value --property MainPID raftvip)")
	f.prints(lb1, "systemctl is-failed raftvip", "failed")
	if left := f.run(lb1, "ip address; ip route; ip -6 route; ip rule"); strings.Contains(left, "198.18.") || strings.Contains(left, vip6.String()) || strings.Contains(left, "db8:77") {
		t.Errorf("a killed daemon has left something that it had inherited:\n%s", left)
	}
	f.waitOwner(documentedVIP, lb2)
	f.prints(lb2, "cat /root/hooks", "ran six")
}
