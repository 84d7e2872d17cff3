package cli_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// startPeers builds a cluster of three from peers and secret_file, and returns the path of that file.
func (o operator) startPeers() (secret string) {
	o.t.Helper()
	secret = testutil.WriteFile(o.t, filepath.Join(o.t.TempDir(), "secret"), pki.NewSecret().Text(), 0o600)
	for range 3 {
		o.Add("")
	}
	o.writePeers(secret)
	start(o.Machines...)
	o.awaitFormed()
	return secret
}

func (o operator) writePeers(secret string) {
	peers := "peers"
	for _, m := range o.Machines {
		peers += " " + m.IP.String()
	}
	for _, m := range o.Machines {
		m.WriteConfig(raftBlock(peers, "secret_file "+secret) + oneAddress)
	}
}

func host(last byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, last}) }

// renumber crashes all machines, and gives them other addresses.
func (o operator) renumber(hosts ...byte) {
	o.t.Helper()
	o.crash(o.Machines...)
	for i, m := range o.Machines {
		m.Renumber(host(hosts[i]))
	}
}

func TestPeerWithALostDataDirectoryReplacesItself(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		o.startPeers()
		owner := o.Owner(dt.VIP)
		lost := o.others(owner)[0]
		before := lost.Status()
		o.crash(lost)
		o.must(os.RemoveAll(lost.Dir))
		lost.Start()
		o.awaitMember(lost, func(n api.Node) bool { return n.ID != before.Node.ID })
		o.awaitFormed()
		o.AwaitOwner(dt.VIP, owner)
		if id := lost.Status().Cluster.ID; id != before.Cluster.ID {
			o.t.Errorf("a node of cluster %s came back in %s", before.Cluster.ID, id)
		}
		o.run(owner, "transfer "+lost.Name)
		o.AwaitOwner(dt.VIP, lost)
	})
}

// A node starts with an outdated secret_file, but needs the new one once it has lost its data directory.
func TestSecretFileAfterRotation(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		secret := o.startPeers()
		owner := o.Owner(dt.VIP)
		m := o.others(owner)[0]
		o.run(m, "secret rotate")
		log := restartWithLog(m)
		o.awaitFormed()
		o.awaitStatus(warns("secret_file is out of date"), m)
		o.crash(m)
		o.must(os.RemoveAll(m.Dir))
		m.Start()
		o.await(func() error { return containsAll(log.String(), "before a rotation") })
		m.Kill()
		testutil.WriteFile(o.t, secret, o.run(owner, "secret show --data-dir "+owner.Dir), 0o600)
		m.Start()
		o.awaitFormed()
	})
}

// A node without its log may have voted.
func TestNodeWithALostLogDoesNotRejoin(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, n2, _ := o.startThree(oneAddress)
		n2.Stop()
		o.must(os.RemoveAll(filepath.Join(n2.Dir, "raft")))
		o.refusesToStart(n2, "the Raft log is missing or damaged", n2.Dir, "--replace")
		o.join(n2, n1, dt.JoinOptions{Replace: true})
		o.awaitFormed()
		o.AwaitOwner(dt.VIP, n1)
	})
}

func TestNodeRejoinsWithANewIPAddress(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, _ := o.startThree(oneAddress)
		n2.Stop()
		n2.Renumber(host(63))
		n2.Start()
		o.awaitFormed()
		o.AwaitOwner(dt.VIP, n1)
		o.repeat(n1, "transfer n2", 0)
		o.AwaitOwner(dt.VIP, n2)
	})
}

// In the node's last snapshot, another member has the leader's address. The others do not know the
// node's new address, so it must find them.
func TestNodeRejoinsWithANewIPAddressAndAStaleMemberList(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(slices.Repeat([]string{oneAddress}, 5)...)
		n1, n2, n3 := all[0], all[1], all[2]
		o.crash(all[2:]...)
		o.awaitLostQuorum(n1)
		o.run(n1, "recover --i-know n1,n2") // writes a snapshot
		o.join(n3, n1, dt.JoinOptions{Replace: true})
		o.awaitFormed()
		n2.Kill()
		o.join(n2, n1, dt.JoinOptions{Replace: true})
		o.awaitFormed()
		o.run(n1, "transfer n2")
		n1.Stop()
		n1.Renumber(host(63))
		n1.Start()
		o.awaitFormed()
	})
}

// The new addresses in peers may be those that other nodes had before.
func TestAllNodesAreRenumberedByPeers(t *testing.T) {
	testutil.Long(t)
	for _, hosts := range [][]byte{{2, 3, 1}, {61, 62, 63}} {
		operate(t, func(o operator) {
			secret := o.startPeers()
			id := o.Machines[0].Status().Cluster.ID
			o.renumber(hosts...)
			o.writePeers(secret)
			start(o.Machines...)
			o.awaitFormed()
			o.awaitStatus(func(st api.Status) bool { return st.Cluster.ID == id }, o.Machines...)
		})
	}
}

func TestAllNodesAreRenumberedByOneCommand(t *testing.T) {
	testutil.Long(t)
	for _, daemonsRun := range []bool{true, false} {
		operate(t, func(o operator) {
			_, n2, _ := o.startThree(oneAddress)
			o.renumber(61, 62, 63)
			command := "node peers 192.0.2.61 192.0.2.63 --data-dir " + n2.Dir
			if daemonsRun {
				start(o.Machines...)
				time.Sleep(time.Second)
				o.run(n2, command, "looking for the other nodes")
			} else {
				o.run(n2, command, "the daemon will look")
				start(o.Machines...)
			}
			o.awaitFormed()
		})
	}
}

// The witness has to lead, pass the change on and hand over.
func TestOnlyTheWitnessHasTheLastChange(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(oneAddress, oneAddress)
		n1, n2 := all[0], all[1]
		o.join(o.Add(oneAddress), n1, dt.JoinOptions{Witness: true})
		o.AwaitVoters(o.Machines...)
		o.AwaitHealthy(o.Machines...)
		n2.Kill()
		o.run(n1, "vip add 192.0.2.101/24@simlan0")
		n1.Kill()
		n2.Start()
		o.AwaitOwner(vip(1), n2)
		o.awaitOwners(3, owners{"default": n2})
	})
}
