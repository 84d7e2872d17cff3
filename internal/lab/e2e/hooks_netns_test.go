package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A teller is one of two balancers that run the same file, by raftvip or by keepalived.
type teller struct {
	*listener
	name       string
	priority   int
	run, hup   func(t *testing.T, file string)
	kill, term func(t *testing.T)
}

// file is what it runs. V has all hooks; W and X are a sync group, which has its own.
func (b *teller) file(deleted bool) string {
	check := func(name, more string) string {
		return fmt.Sprintf("vrrp_script %s {\n    script \"/usr/bin/test ! -e %s/%s\"\n    interval 1\n    timeout 10\n    %s\n}\n", name, b.dir, name, more)
	}
	instance := func(name string, vrid int, more string) string {
		return fmt.Sprintf(`vrrp_instance %s {
    vrrp only
    state BACKUP
    interface eth0
    virtual_router_id %d
    priority %d
    advert_int 1
    version 3
    virtual_ipaddress {
        10.99.0.%d/24
    }
%s}
`, name, vrid, b.priority, vrid, more)
	}
	text := b.global(b.name) + check("bad", "") + check("low", "weight -60")
	if !deleted {
		text += instance("V", 100, b.telling("V")+fmt.Sprintf("    notify_deleted \"%s/told V deleted\"\n    track_script {\n        bad\n        low\n    }\n", b.dir))
	}
	return text + "vrrp_sync_group G {\n    group {\n        W\n        X\n    }\n" + b.telling("G") + "}\n" + instance("W", 101, "") + instance("X", 102, "")
}

func (b *teller) touch(t *testing.T, name string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(b.dir, name), nil, 0o600))
}

func (b *teller) remove(t *testing.T, name string) {
	t.Helper()
	must(t, os.Remove(filepath.Join(b.dir, name)))
}

// v and all are what is told of V, and of everything.
func (b *teller) v(state string, priority int) []string {
	return tells(b.name, "INSTANCE", "V", state, priority, true)
}

func (b *teller) rest(state string) []string {
	return slices.Concat(tells(b.name, "INSTANCE", "W", state, b.priority, false), tells(b.name, "INSTANCE", "X", state, b.priority, false), tells(b.name, "GROUP", "G", state, 0, true))
}

func (b *teller) each(state string) []string { return append(b.v(state, b.priority), b.rest(state)...) }

// teller is a balancer with keepalived.
func (r *rival) teller(t *testing.T, c *Cluster, priority int) *teller {
	t.Helper()
	return &teller{
		name: r.host.Name(), priority: priority, listener: listen(t, r.host, filepath.Join(c.Lab.Dir(), r.host.Name())),
		run: func(t *testing.T, file string) { r.proc = get[*netlab.Proc](t)(c.Lab.StartKeepalived(r.host, file)) },
		hup: func(t *testing.T, file string) {
			must(t, c.Lab.WriteKeepalived(r.host, file))
			must(t, r.proc.Signal(syscall.SIGHUP))
		},
		kill: func(t *testing.T) { must(t, r.proc.SignalTree(syscall.SIGKILL)) },
		term: func(t *testing.T) { r.stop(t) },
	}
}

// teller is a balancer with raftvip.
func (n *Node) teller(t *testing.T, priority int) *teller {
	t.Helper()
	write := func(t *testing.T, file string) { n.Config = get[string](t)(n.WriteFile("raftvip.conf", file)) }
	return &teller{
		name: n.Name, priority: priority, listener: listen(t, n.Host, filepath.Join(n.Dir, "told")),
		run:  func(t *testing.T, file string) { write(t, file); must(t, n.Start()) },
		hup:  func(t *testing.T, file string) { write(t, file); must(t, n.Daemon().Signal(syscall.SIGHUP)) },
		kill: func(t *testing.T) { must(t, n.Kill()) },
		term: func(t *testing.T) { get[time.Duration](t)(n.Stop()) },
	}
}

// TestHooksMatchKeepalived: keepalived and raftvip run the same file through the same failures,
// and tell the same with each.
func TestHooksMatchKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	t.Parallel()
	t.Run("keepalived", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 0, rivals: 2, unjudged: true, unprobed: true})
		pair := rivals(t, c)
		playHooks(t, pair[0].teller(t, c, 150), pair[1].teller(t, c, 100))
	})
	t.Run("raftvip", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 2, unjudged: true})
		playHooks(t, c.Nodes[0].teller(t, 150), c.Nodes[1].teller(t, 100))
	})
}

// playHooks has a pair of balancers fail in every way, and says what each has to tell.
func playHooks(t *testing.T, a, b *teller) {
	t.Helper()
	b.run(t, b.file(false))
	b.wait(t, "b alone", append(b.each("BACKUP"), b.each("MASTER")...)...)
	a.run(t, a.file(false))
	a.wait(t, "a is better", append(a.each("BACKUP"), a.each("MASTER")...)...)
	b.wait(t, "a is better", b.each("BACKUP")...)

	a.touch(t, "low")
	a.wait(t, "a has a lower priority", append(a.v("BACKUP", 90), `fifo INSTANCE "V" MASTER_PRIORITY 90`)...)
	b.wait(t, "a has a lower priority", b.v("MASTER", 100)...)
	a.remove(t, "low")
	a.wait(t, "a has its priority back", append(a.v("MASTER", 150), `fifo INSTANCE "V" BACKUP_PRIORITY 150`)...)
	b.wait(t, "a has its priority back", b.v("BACKUP", 100)...)

	a.touch(t, "bad")
	a.wait(t, "a is in fault", a.v("FAULT", 150)...)
	b.wait(t, "a is in fault", b.v("MASTER", 100)...)
	a.remove(t, "bad")
	a.wait(t, "a is mended", append(a.v("BACKUP", 150), a.v("MASTER", 150)...)...)
	b.wait(t, "a is mended", b.v("BACKUP", 100)...)

	a.kill(t)
	b.wait(t, "kill -9 of a", b.each("MASTER")...)
	a.wait(t, "kill -9 of a")
	a.run(t, a.file(false))
	a.wait(t, "a is back", append(a.each("BACKUP"), a.each("MASTER")...)...)
	b.wait(t, "a is back", b.each("BACKUP")...)

	a.hup(t, a.file(true))
	a.wait(t, "V is deleted", a.v("DELETED", 150)...)
	b.wait(t, "V is deleted", b.v("MASTER", 100)...)
	a.term(t)
	a.wait(t, "SIGTERM to a", a.rest("STOP")...)
	b.wait(t, "SIGTERM to a", b.rest("MASTER")...)
	b.term(t)
	b.wait(t, "SIGTERM to b", b.each("STOP")...)
}

// clusterFile has the hooks of one instance of a cluster told.
func clusterFile(l *listener, name string, priority int, more string) string {
	return "raft {\n    heartbeat_timeout 2s\n    hook_timeout 2s\n}\n" + l.global(name) + fmt.Sprintf(`vrrp_instance V {
    interface eth0
    virtual_router_id 51
    priority %d
    virtual_ipaddress {
        %v/24
    }
%s}
`, priority, vip4, more)
}

// TestHooksFollowEveryKindOfMove: what an owner and its standbys tell, whatever moves the addresses.
func TestHooksFollowEveryKindOfMove(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	of := make(map[*Node]*listener)
	priority := make(map[*Node]int)
	write := func(n *Node, more string) {
		t.Helper()
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", clusterFile(of[n], n.Name, priority[n], more)))
	}
	for i, n := range c.Nodes {
		of[n], priority[n] = listen(t, n.Host, filepath.Join(n.Dir, "told")), 150-10*i
		write(n, of[n].telling("V"))
	}
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	must(t, c.Found(bounded(t, 60*time.Second)))
	owner(t, c, a)
	told := func(n *Node, states ...string) (lines []string) {
		for _, s := range states {
			lines = append(lines, tells(n.Name, "INSTANCE", "V", s, priority[n], true)...)
		}
		return lines
	}
	is := func(n *Node, what string, states ...string) { t.Helper(); of[n].wait(t, what, told(n, states...)...) }
	of[a].until(t, "the first owner", told(a, "MASTER")...)
	of[b].until(t, "the first standby", told(b, "BACKUP")...)
	run(t, a, "drain", third.Name) // on a machine that stalls it could win an election before b

	run(t, a, "transfer", b.Name)
	is(a, "a transfer", "BACKUP")
	is(b, "a transfer", "MASTER")
	env := string(get[[]byte](t)(os.ReadFile(filepath.Join(of[b].dir, "env"))))
	for _, want := range []string{
		"RAFTVIP_INSTANCE=V\n", "RAFTVIP_GROUP=default\n", "RAFTVIP_STATE=MASTER\n", "RAFTVIP_PREVIOUS_STATE=BACKUP\n", "RAFTVIP_PRIORITY=140\n",
		fmt.Sprintf("RAFTVIP_TERM=%d\n", status(t, b).Groups[0].Term), fmt.Sprintf("RAFTVIP_ADDRESSES=%v/24\n", vip4),
	} {
		if !strings.Contains(env, want) {
			t.Errorf("%q is not in\n%s", want, env)
		}
	}
	run(t, a, "transfer", a.Name)
	is(a, "a transfer back", "MASTER")
	is(b, "a transfer back", "BACKUP")

	run(t, a, "drain", a.Name)
	is(a, "a drain", "BACKUP")
	is(b, "a drain", "MASTER")
	run(t, a, "undrain", a.Name)
	is(a, "the end of the drain", "MASTER")
	is(b, "the end of the drain", "BACKUP")

	must(t, c.Lab.Isolate(a.Host))
	is(a, "no quorum", "BACKUP")
	is(b, "no quorum", "MASTER")
	must(t, c.Lab.Heal())
	is(a, "the quorum is back", "MASTER")
	is(b, "the quorum is back", "BACKUP")

	must(t, a.Kill())
	is(b, "kill -9", "MASTER")
	is(a, "kill -9")
	must(t, a.Start())
	of[a].until(t, "a restart", told(a, "MASTER")...) // it may own before it has told that it stands by
	is(b, "a restart", "BACKUP")

	// A hook that hangs keeps nobody from owning, and is ended.
	write(b, strings.Replace(of[b].telling("V"), of[b].dir+"/told V master", "/bin/sleep 1000", 1))
	run(t, b, "reload")
	run(t, a, "transfer", b.Name)
	owner(t, c, b)
	is(a, "a transfer to a node whose hook hangs", "BACKUP")
	netlab.MustWait(t, 20*time.Second, "the end of the hook", func() error {
		if text := run(t, b, "status"); !strings.Contains(text, "notify_master of V timed out after 2s") {
			return fmt.Errorf("%s", text)
		}
		return nil
	})
	run(t, a, "transfer", a.Name)
	owner(t, c, a)
	of[b].until(t, "its next state", told(b, "BACKUP")...)
	is(a, "a transfer back from it", "MASTER")

	// A daemon that stops hands over first.
	if _, err := a.Stop(); err != nil {
		t.Fatal(err)
	}
	is(a, "SIGTERM", "STOP")
	owner(t, c, b)
	for _, line := range of[third].all(t) {
		if !strings.Contains(strings.ToUpper(line), "BACKUP") {
			t.Errorf("the third node, which never owned, has told %q", line)
		}
	}
}

// TestHooksFollowTheVRRPStateInHybridMode: the owner of a cluster beside a VRRP router of higher priority stands by,
// and is told to be master when that leaves.
func TestHooksFollowTheVRRPStateInHybridMode(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 1, rivals: 1})
	n, k := c.Nodes[0], rivals(t, c)[0]
	l := listen(t, n.Host, filepath.Join(n.Dir, "told"))
	in := hybridV(150)
	in.More = []string{strings.TrimSpace(l.telling("V"))}
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", patient+l.global(n.Name)+in.Conf()))
	must(t, c.Found(bounded(t, 60*time.Second)))
	told := func(state string) []string { return tells(n.Name, "INSTANCE", "V", state, 150, true) }
	l.until(t, "the cluster is master", told("MASTER")...)
	k.start(t, hybridV(200))
	k.owns(t, vip4)
	l.wait(t, "a better master", told("BACKUP")...)
	k.stop(t)
	l.wait(t, "it has left", told("MASTER")...)
	if _, err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	l.wait(t, "SIGTERM", told("STOP")...)
}
