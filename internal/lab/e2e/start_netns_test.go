package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// waits waits until the daemon tells its operator that it cannot begin, and why, and its log
// what to do.
func waits(t *testing.T, n *Node, why, do string) {
	t.Helper()
	netlab.MustWait(t, 20*time.Second, n.Name+" to say what it waits for", func() error {
		if !n.Running() {
			return fmt.Errorf("it has ended: %s", n.Daemon().Tail(2000))
		}
		st, err := n.Status(t.Context())
		if err == nil && !strings.Contains(st.Phase, why) {
			err = fmt.Errorf("phase %q", st.Phase)
		}
		return err
	})
	if out := n.Daemon().Output(); !strings.Contains(out, do) {
		t.Errorf("the log does not say %q: %s", do, out)
	}
}

// seen waits until all nodes see a member in this state.
func seen(t *testing.T, c *Cluster, name, what string, is func(api.Node) bool) {
	t.Helper()
	for _, n := range c.Nodes {
		netlab.MustWait(t, 30*time.Second, fmt.Sprintf("%s to see that %s %s", n.Name, name, what), func() error {
			st, err := n.Status(t.Context())
			if err != nil {
				return err
			}
			for _, m := range st.Nodes {
				if m.Name == name && is(m) {
					return nil
				}
			}
			return fmt.Errorf("%+v", st.Nodes)
		})
	}
}

// TestNodeVotesWhileInterfacesOrScriptsAreMissing: a node votes whatever its machine lacks, says what, and may own
// as soon as it is there.
func TestNodeVotesWhileInterfacesOrScriptsAreMissing(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	o := owner(t, c, nil)
	n := c.Others(o)[0]
	stop := func() {
		t.Helper()
		_, err := n.Stop()
		must(t, err)
	}
	votes := func(m api.Node) bool { return m.Alive && m.Role == "voter" }
	able := func(m api.Node) bool { return votes(m) && m.Eligible }

	script := filepath.Join(n.Dir, "check.sh")
	good := fmt.Sprintf("vrrp_script chk {\n script %s\n}\nvrrp_instance default {\n interface eth9\n virtual_router_id 51\n track_script {\n  chk\n }\n}\n", script)
	stop()
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", good))
	must(t, n.Start())
	seen(t, c, n.Name, "lacks an interface", func(m api.Node) bool {
		return votes(m) && !m.Eligible && strings.Contains(m.Why, "interface eth9 does not exist")
	})
	plug := func() {
		t.Helper()
		exec1(t, n.Host, "ip", "link", "add", "eth9", "type", "veth", "peer", "name", "eth9-peer")
		exec1(t, n.Host, "ip", "link", "set", "eth9-peer", "up")
		exec1(t, n.Host, "ip", "link", "set", "eth9", "up")
	}
	plug()
	seen(t, c, n.Name, "lacks a script", func(m api.Node) bool {
		return votes(m) && !m.Eligible && strings.Contains(m.Why, "check.sh")
	})
	testutil.WriteFile(t, script, "#!/bin/sh\nexit 0\n", 0o755)
	seen(t, c, n.Name, "may own", able)

	// The interface goes while it owns, and comes back.
	run(t, o, "transfer", n.Name)
	exec1(t, n.Host, "ip", "link", "del", "eth9")
	seen(t, c, n.Name, "has lost the interface", func(m api.Node) bool { return votes(m) && !m.Eligible })
	run(t, o, "transfer", o.Name)
	plug()
	seen(t, c, n.Name, "may own again", able)

	// A file with an error: as before, and everybody can see it.
	stop()
	get[string](t)(n.WriteFile("raftvip.conf", good+"vrrp_instance b {\n priority 999\n}\n"))
	must(t, n.Start())
	seen(t, c, n.Name, "runs with what was good", func(m api.Node) bool {
		return able(m) && strings.Contains(m.ConfigError, "last good configuration") && strings.Contains(m.ConfigError, "priority 999")
	})
	// And where nothing was: it votes.
	stop()
	must(t, os.Remove(filepath.Join(n.DataDir, "config.json")))
	must(t, n.Start())
	seen(t, c, n.Name, "votes only", func(m api.Node) bool {
		return votes(m) && !m.Eligible && strings.Contains(m.Why, "its configuration file")
	})
	get[string](t)(n.WriteFile("raftvip.conf", good))
	seen(t, c, n.Name, "may own again", func(m api.Node) bool { return able(m) && m.ConfigError == "" })
	owner(t, c, o)
}

// TestNodeWaitsForItsOwnIPAddress: a machine whose address comes late, as by DHCP, takes part as soon as
// it is there.
func TestNodeWaitsForItsOwnIPAddress(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	o := owner(t, c, nil)
	n := c.Others(o)[0]
	_, err := n.Stop()
	must(t, err)
	at := n.Host.Addr4(netlab.Front).String()
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("raft {\n listen %s:7355\n}\n", at)))
	exec1(t, n.Host, "ip", "address", "flush", "dev", "eth0")
	must(t, n.Start())
	waits(t, n, "listen on "+at, "cannot start yet")
	if r, err := n.Run(t.Context(), "transfer"); err != nil || r.Code == 0 || !strings.Contains(r.Stderr, at) {
		t.Errorf("a command meanwhile: %v, %v", r, err)
	}
	exec1(t, n.Host, "ip", "address", "add", at+"/24", "dev", "eth0")
	able := func(m api.Node) bool { return m.Alive && m.Role == "voter" && m.Eligible }
	seen(t, c, n.Name, "may own", able)

	// Behind NAT: the others reach it at an address that no interface of it has.
	exec1(t, n.Host, "ip", "route", "add", "local", "10.99.0.200/32", "dev", "lo")
	get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("raft {\n listen %s:7355\n advertise 10.99.0.200\n}\n", "0.0.0.0")))
	get[time.Duration](t)(n.Stop())
	must(t, n.Start())
	seen(t, c, n.Name, "is behind NAT", func(m api.Node) bool { return able(m) && m.Address == "10.99.0.200:7355" })
	owner(t, c, o)
}

// TestStartWithAReadOnlyDiskOrANewHostName: what becomes of a node whose data directory cannot be written to,
// and whose machine has got another name meanwhile.
func TestStartWithAReadOnlyDiskOrANewHostName(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	o := owner(t, c, nil)
	n := c.Others(o)[0]
	get[time.Duration](t)(n.Stop())
	content := n.DataDir + ".content"
	must(t, os.Rename(n.DataDir, content))
	must(t, os.Mkdir(n.DataDir, 0o700))
	mount := func(flags uintptr) {
		t.Helper()
		must(t, syscall.Mount("raftvip-e2e", n.DataDir, "tmpfs", flags, "size=16m,mode=0700"))
	}
	mount(0)
	t.Cleanup(func() { must(t, syscall.Unmount(n.DataDir, syscall.MNT_DETACH)) })
	exec1(t, n.Host, "cp", "-a", content+"/.", n.DataDir)
	mount(syscall.MS_REMOUNT | syscall.MS_RDONLY)
	must(t, n.Start())
	waits(t, n, "read-only file system", "cannot start yet")
	mount(syscall.MS_REMOUNT)
	able := func(m api.Node) bool { return m.Alive && m.Role == "voter" && m.Eligible }
	seen(t, c, n.Name, "may own", able)

	get[time.Duration](t)(n.Stop())
	ballast := exec1(t, n.Host, "sh", "-c", "cat /dev/zero > "+n.DataDir+"/ballast || true")
	renamed := filepath.Join(c.Lab.Dir(), "renamed")
	testutil.WriteFile(t, renamed, "#!/bin/sh\nexec unshare --uts sh -c 'hostname elsewhere; exec \"$0\" \"$@\"' "+n.binary+" \"$@\"\n", 0o755)
	plain := n.binary
	n.binary = renamed
	must(t, n.Start())
	n.binary = plain
	netlab.MustWait(t, 20*time.Second, n.Name+" to say that its disk is full", func() error {
		st, err := n.Status(t.Context())
		if err == nil && (st.Node.Name != n.Name || !strings.Contains(strings.Join(st.Warnings, "\n"), "the disk of "+n.Name+" is full")) {
			err = fmt.Errorf("%s: %q %s", st.Node.Name, st.Warnings, ballast)
		}
		return err
	})
	must(t, os.Remove(filepath.Join(n.DataDir, "ballast")))
	seen(t, c, n.Name, "may own again", able)
	netlab.MustWait(t, 20*time.Second, "nothing to be said", func() error {
		st, err := n.Status(t.Context())
		if err == nil && strings.Contains(strings.Join(st.Warnings, "\n"), "the disk of "+n.Name+" is full") {
			err = fmt.Errorf("%q", st.Warnings)
		}
		return err
	})
	owner(t, c, o)
}

// TestSlowFirstCheckIsShownAsWaiting: when all nodes start and their check takes long, everybody can read who is
// awaited and since when, and nobody who waits is said to be able to own.
func TestSlowFirstCheckIsShownAsWaiting(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	answer := filepath.Join(c.Lab.Dir(), "answer")
	for _, n := range c.Nodes {
		script := get[string](t)(n.WriteFile("check.sh", "#!/bin/sh\nwhile [ ! -e "+answer+" ]; do sleep 0.1; done\n"))
		must(t, os.Chmod(script, 0o755))
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", "vrrp_script chk_slow {\n script "+script+"\n interval 2\n timeout 120\n}\n"+
			"vrrp_instance a {\n interface eth0\n virtual_router_id 51\n track_script {\n  chk_slow\n }\n virtual_ipaddress {\n  "+vip4.String()+"/24\n }\n}\n"))
	}
	must(t, c.Begin(bounded(t, time.Minute)))
	const waits = "is waiting for the first result of chk_slow since "
	for _, n := range c.Nodes {
		seen(t, c, n.Name, "is awaited", func(m api.Node) bool { return !m.Eligible && strings.Contains(m.Why, waits) })
		netlab.MustWait(t, 20*time.Second, n.Name+" to say why nobody owns", func() error {
			st, err := n.Status(t.Context())
			if err == nil && (len(st.Groups) != 1 || strings.Count(st.Groups[0].Why, waits) != len(c.Nodes)) {
				err = fmt.Errorf("%+v", st.Groups)
			}
			return err
		})
		netlab.MustWait(t, 20*time.Second, "the log of "+n.Name+" to say so", func() error {
			if out := n.Daemon().Output(); !strings.Contains(out, "VRRP_Script(chk_slow) has no result yet") {
				return fmt.Errorf("%s", n.Daemon().Tail(500))
			}
			return nil
		})
	}
	must(t, os.WriteFile(answer, nil, 0o600))
	must(t, c.WaitFormed(bounded(t, time.Minute)))
}
