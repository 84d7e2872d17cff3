package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// found makes a cluster of machines that have the package.
func (f *fleet) found(machines []*netlab.Machine, initArgs string) {
	f.t.Helper()
	printed := f.run(machines[0], "raftvip init --now "+initArgs)
	join := regexp.MustCompile(joinCommand.String() + ".*").FindString(printed) // as a user would paste it
	for _, m := range machines[1:] {
		f.run(m, join)
	}
	f.waitVoters(machines[0], "raftvip", len(machines))
}

func TestTutorialInNamespaces(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 1)
	f.install()
	g := f.guide("docs/tutorial-namespaces.md")
	g.on["host"] = f.machines
	g.next()
	g.next()
	f.waitVoters(f.machines[0], "raftvip --socket /run/lab/lb1.sock", 3)
	g.rest()
}

func TestOperationsGuide(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 4)
	f.install()
	lb1, lb2, lb3, lb4 := f.machines[0], f.machines[1], f.machines[2], f.machines[3]
	f.found(f.machines[:3], "--vip 192.0.2.10/24 --drain 7s --timeout 500ms")
	g := f.guide("docs/recovery.md")

	must(t, lb1.PowerOff())
	must(t, lb2.PowerOff())
	g.enter(lb3, typedCommand{line: "raftvip status >/dev/null; echo $?", output: fmt.Sprintln(exitNoLeader)})
	g.next()
	f.waitOwner(documentedVIP, lb3)

	must(t, lb3.WriteFile(ownFile, "vrrp_instance default {\n notify_master \"/bin/touch /run/hooked\"\n}\n", 0o640))
	f.run(lb3, "raftvip reload")
	f.guide("docs/operations.md").next()
	must(t, lb4.Install(lb3.Path("/root/lb.backup"), "/root/lb.backup", 0o600))
	must(t, lb3.PowerOff())
	g.on["new"] = f.machines[3:]
	g.next()
	f.waitOwner(documentedVIP, lb4)
	f.prints(lb4, "ls /run", "hooked") // the backup has brought the hook
	f.prints(lb4, "raftvip set", "drain 7s")
	f.prints(lb4, "raftvip status --verbose", "500ms (fixed)")
	g.on[""] = g.on["new"]
	g.next()

	rename := f.guide("docs/migration-reference.md")
	rename.on[""] = g.on["new"]
	rename.next()
	f.run(lb4, "systemctl show --property Id keepalived | grep raftvip && systemctl reload keepalived")
}

// TestReferenceGuides runs the pages whose commands need only a running pair of nodes.
func TestReferenceGuides(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	f.install()
	pair := f.machines[:2]
	f.distribute(filepath.Join(repository, "deploy", "examples", "announce", "one-shot.sh"), "/etc/raftvip/one-shot.sh")
	for _, m := range pair {
		must(t, m.WriteFile("/etc/raftvip/raftvip.conf", `raft {
    heartbeat_timeout 1s
    metrics_listen :7356
}
vrrp_instance VI_1 {
    virtual_router_id 51
    virtual_ipaddress { 192.0.2.10/24 }
    announce arp announce exec "/etc/raftvip/one-shot.sh /run/holder" root
}
`, 0o640))
	}
	f.found(pair, "")
	witness := f.guide("docs/witness.md")
	witness.on["tie"] = f.machines[2:]
	witness.rest()
	f.waitVoters(pair[0], "raftvip", 3)
	f.run(pair[0], "stat --format %G /run/raftvip/raftvip.sock | grep -x raftvip") // the package has made the group
	f.guide("docs/announce.md").rest()
	f.guide("docs/configuration.md").rest()
	f.guide("docs/security.md").rest()
	f.waitVoters(pair[0], "raftvip", 3)
}
