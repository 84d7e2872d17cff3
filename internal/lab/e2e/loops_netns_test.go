package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestHookThatRestartsTheServiceKeepsTheAddress(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	for _, m := range f.machines {
		must(t, StartHAProxy(f.ctx, m))
		must(t, m.WriteFile("/root/hook", "#!/bin/sh\nsystemctl restart haproxy\nsleep 1\nsystemctl restart haproxy\necho MASTER >>/root/states\n", 0o755))
		f.run(m, `printf 'vrrp_instance V {\n virtual_ipaddress { 192.0.2.10/24 }\n notify_master /root/hook root\n}\n' >>`+ownFile)
	}
	f.found(f.machines, "--service haproxy")
	f.becameMaster("init", 1, 0)
	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	f.run(lb1, "raftvip transfer lb2")
	f.prints(lb2, "cat /root/states", "MASTER")
	time.Sleep(2 * time.Second)
	if owner := f.waitOwner(documentedVIP, lb1, lb2); owner != lb2 || strings.Contains(f.run(lb2, "raftvip history"), "the best eligible node") {
		t.Fatalf("%s owns after:\n%s", owner.Name, f.run(lb2, "raftvip history"))
	}
	f.becameMaster("the transfer", 0, 1)
}

func TestCheckThatFailsOnTheHolderStopsMovingTheAddress(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, instance: "track_script { holder }"})
	broken := p.a.Dir + "/broken"
	for _, n := range p.Nodes {
		script := fmt.Sprintf("vrrp_script holder {\n script \"/bin/sh -c '! { test -e %s && ip address | grep -q %s/; }'\"\n weight -50\n timeout 30\n}\n", broken, vip4)
		must(t, os.WriteFile(n.Config, append(get[[]byte](t)(os.ReadFile(n.Config)), script...), 0o600))
	}
	p.form("lan")
	must(t, os.WriteFile(broken, nil, 0o600))
	p.warns(p.a, "the addresses move in a loop")
	if history := run(t, p.a, "history"); strings.Count(history, "holder failing") > 4 {
		t.Errorf("the moves so far:\n%s", history)
	}
}

func TestPreemptionWaitsForTheBackupHook(t *testing.T) {
	synced := t.TempDir() + "/synced"
	must(t, os.WriteFile(synced, nil, 0o600))
	p := newPair(t, pairSetup{gateway: true, instance: "advert_int 0.3\n notify_backup \"/bin/sh -c 'until test -e " + synced + "; do sleep 0.2; done'\""})
	p.form("lan")
	p.stop(p.a)
	must(t, os.Remove(synced))
	must(t, p.a.Start())
	p.settled("lan", p.b)
	p.undisturbed(p.b, func() {})
	must(t, os.WriteFile(synced, nil, 0o600))
	p.serves(p.a)
}
