package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The tests in this file do to a default pair what operators do to keepalived.

// editBoth replaces text in the files of both nodes.
func (p *testPair) editBoth(old, with string) {
	for _, n := range p.Nodes {
		p.edit(n, old, with)
	}
}

// restartBoth restarts the daemons in parallel, as Ansible does. The signal reaches a first.
func (p *testPair) restartBoth() {
	var restarts sync.WaitGroup
	for _, n := range p.Nodes {
		restarts.Go(func() {
			_, err := n.Stop()
			if err == nil {
				err = n.Start()
			}
			if err != nil {
				p.t.Error(err)
			}
		})
		time.Sleep(30 * time.Millisecond)
	}
	restarts.Wait()
}

func TestHabitEditAndRestart(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	changed, added := p.Lab.VIP4(120), p.Lab.VIP4(121)
	p.editBoth(vip4.String(), changed.String())
	p.restartBoth()
	p.vips = []netip.Addr{changed}
	p.settled("lan", p.a)
	if owners := get[[]string](t)(p.Lab.Owners(vip4)); len(owners) > 0 {
		t.Errorf("%v still answers for the old address", owners)
	}

	must(t, p.a.Kill())
	p.serves(p.b)
	p.editBoth(changed.String(), changed.String()+"\n"+added.String())
	if r := get[Result](t)(p.b.Run(t.Context(), "reload")); r.Code == 0 {
		t.Errorf("a stand-in has changed the cluster: %s", r)
	}
	must(t, p.a.Start())
	get[*netlab.Host](t)(p.Lab.WaitOwner(bounded(t, 30*time.Second), added))
}

// A sharedDisk is a directory that only one node can create. Its hooks log each attempt to take it.
type sharedDisk struct {
	*testPair
	dir string
}

func newSharedDisk(t *testing.T, s pairSetup) sharedDisk {
	s.gateway, s.instance = true, "nopreempt"
	d := sharedDisk{testPair: newPair(t, s)}
	d.dir = d.Lab.Dir()
	for _, n := range d.Nodes {
		script := get[string](t)(n.WriteFile("disk", fmt.Sprintf(`cd %s
if [ $3 = MASTER ]; then
	if mkdir disk; then touch disk/%s; echo %[2]s; else echo busy; fi >>takes
elif [ -e disk/%[2]s ]; then
	sleep 0.2; rm -r disk
fi
`, d.dir, n.Name)))
		d.edit(n, "nopreempt", "nopreempt\nnotify \"/bin/sh "+script+"\"")
	}
	d.form("lan")
	d.takenBy(d.a)
	return d
}

// takenBy waits for the next attempt, which must be a success of n.
func (d sharedDisk) takenBy(n *Node) {
	d.t.Helper()
	path := filepath.Join(d.dir, "takes")
	var takes []byte
	netlab.MustWait(d.t, 30*time.Second, "notify for MASTER", func() (err error) {
		if takes, err = os.ReadFile(path); err == nil && len(takes) == 0 {
			return os.ErrNotExist
		}
		return err
	})
	if string(takes) != n.Name+"\n" {
		d.t.Fatalf("the attempts to take the disk were %q, want one by %s", takes, n.Name)
	}
	must(d.t, os.Remove(path))
	d.serves(n)
}

func TestHabitHooksHandOverOneDisk(t *testing.T) {
	d := newSharedDisk(t, pairSetup{})
	run(t, d.a, "transfer", d.b.Name)
	d.takenBy(d.b)
	d.settled("lan", d.b)
	d.stop(d.b)
	d.takenBy(d.a)
}

// A stall voids an attempt before its result is known, so the repetition hides no failure.
func TestHabitRestartBoth(t *testing.T) {
	const attempts = 5
	for n := range attempts {
		stalled := false
		t.Run(fmt.Sprint("attempt ", n+1), func(t *testing.T) { stalled = tryRestartOfBoth(t) })
		if !stalled {
			return
		}
	}
	t.Errorf("not judged, because the machine stalled in each of %d attempts", attempts)
}

func tryRestartOfBoth(t *testing.T) (stalled bool) {
	d := newSharedDisk(t, pairSetup{serial: true}) // under overload, the stops would not be at once
	serveName(t, d.a.Host, d.a.Name)
	session := get[net.Conn](t)(dialName(t, d.Lab.Client(0), vip4))
	get[string](t)(askName(session))
	control := netlab.StartControl(0)
	defer control.Stop()
	d.restartBoth()
	if stall := control.Max(); stall > 200*time.Millisecond {
		t.Logf("not judged: the machine stalled for %s, so the restarts were not at once", stall)
		return true
	}
	d.takenBy(d.a)
	get[string](t)(askName(session))
	return false
}

func TestHabitNewHardwareAddresses(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, unjudged: true})
	p.form("lan")
	p.stop(p.b)
	p.stop(p.a)
	for i, n := range p.Nodes {
		exec1(t, n.Host, "ip", "link", "set", "eth0", "address", fmt.Sprint("02:00:00:00:77:0", i))
		serveName(t, n.Host, n.Name)
		must(t, n.Start())
	}
	netlab.MustWait(t, 30*time.Second, "a connection to the address", func() error {
		_, err := dialName(t, p.Lab.Client(0), vip4)
		return err
	})
}
