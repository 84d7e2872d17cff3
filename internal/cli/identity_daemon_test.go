package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

func TestRolledBackNodeIsDetected(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, n2, _ := o.startThree(oneAddress)
		o.crash(n2)
		o.must(n2.CopyDir(n2.Dir + ".old"))
		n2.Start()
		o.awaitFormed()
		o.run(n1, "vip add 192.0.2.101/24@simlan0")
		o.run(n1, "vip add 192.0.2.102/24@simlan0")
		time.Sleep(3 * time.Second) // two reports
		o.crash(n2)
		o.must(n2.RestoreDir(n2.Dir + ".old"))
		n2.Start()
		o.awaitFinding(identity.FindingRolledBack, o.Machines...)
		o.staysOut(n2)
	})
}

// staysOut checks that a node remembers across a crash that it was rolled back.
func (o operator) staysOut(m *dt.Machine) {
	o.t.Helper()
	o.await(func() error {
		_, err := os.Stat(filepath.Join(m.Dir, "void.json"))
		return err
	})
	m.Kill()
	defer m.Isolate()() // so that no member can tell it again
	m.Start()
	o.awaitStatus(warns("rolled back", "--replace"), m)
	for _, id := range m.Node().Groups() {
		if m.Node().Group(id).FencedOut() == "" {
			o.t.Errorf("%v may vote in group %s", m, id)
		}
	}
}

func TestPrintedCommandRecoversAPairThatWasRolledBackInTurn(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(oneAddress, oneAddress)
		o.AwaitHealthy(all...)
		restart := func(between func(*dt.Machine) error) {
			for _, m := range all {
				m.Stop()
				o.must(between(m))
				m.Start()
				time.Sleep(15 * time.Second)
			}
		}
		restart(func(m *dt.Machine) error { return m.CopyDir(m.Dir + ".old") })
		restart(func(*dt.Machine) error { return nil })
		restart(func(m *dt.Machine) error { return m.RestoreDir(m.Dir + ".old") })
		const command = "recover --i-know n1,n2"
		o.awaitStatus(warns("raftvip "+command), all...)
		t.Log(try(all[0], "status"))
		restart(func(*dt.Machine) error { return nil })
		o.awaitStatus(warns("raftvip "+command), all...)
		t.Log(try(all[1], command))
		o.awaitAnswer(dt.VIP, all...)
		o.AwaitHealthy(all...)
	})
}

func TestDivergedStateFailsStatusAndDoctor(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.run(n1, "vip add 192.0.2.101/24@simlan0")
		time.Sleep(time.Second)
		n2.Stop()
		o.forge(n2, "192.0.2.101", "192.0.2.109")
		n2.Start()
		o.awaitFinding(identity.FindingDiverged, o.Machines...)
		for _, m := range o.Machines {
			o.must(try(m, "doctor").is(1, "replicated state of"))
		}
		o.awaitStatus(warns("replicated state of n2"), n1, n3)
	})
}

// forge replaces text in the commands in the log of a node whose daemon has ended.
func (o operator) forge(m *dt.Machine, from, to string) {
	o.t.Helper()
	store, err := raftboltdb.NewBoltStore(filepath.Join(m.Dir, "raft", "default", "raft.db"))
	o.must(err)
	defer store.Close()
	first, err := store.FirstIndex()
	o.must(err)
	last, err := store.LastIndex()
	o.must(err)
	for i := first; i <= last; i++ {
		var entry raft.Log
		o.must(store.GetLog(i, &entry))
		if entry.Type == raft.LogCommand {
			entry.Data = []byte(strings.ReplaceAll(string(entry.Data), from, to))
			entry.Extensions = nil // the checksum would show the forgery
			o.must(store.StoreLog(&entry))
		}
	}
}
