package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestExecAnnouncerFollowsTheOwner: the examples of docs/announce.md have a file, which stands for a cloud, name
// the owner, whatever becomes of the owner before.
func TestExecAnnouncerFollowsTheOwner(t *testing.T) {
	t.Parallel()
	for _, script := range []string{"one-shot.sh", "long-lived.py"} {
		t.Run(script, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 3})
			path := get[string](t)(filepath.Abs(filepath.Join("..", "..", "..", "deploy", "examples", "announce", script)))
			file := filepath.Join(c.Lab.Dir(), "holder")
			for _, n := range c.Nodes {
				n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`raft {
    heartbeat_timeout 1s     # a busy machine rarely moves anything
}
vrrp_instance V {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        %s/24
    }
    announce arp announce exec "%s %s" root
}
`, vip4, path, file)))
			}
			must(t, c.Found(bounded(t, time.Minute)))
			// A busy machine may cause further moves, so the owner is looked up anew each time.
			holder := func(among []*Node) (n *Node) {
				t.Helper()
				netlab.MustWait(t, time.Minute, "the file to name the owner", func() error {
					n = taker(t, c, among)
					b, err := os.ReadFile(file)
					if err == nil && strings.TrimSpace(string(b)) != n.Name {
						err = fmt.Errorf("it names %q, not %s", b, n.Name)
					}
					return err
				})
				return n
			}
			first := owner(t, c, nil)
			holder(c.Nodes)
			announced(t, first)

			run(t, first, "transfer")
			holder(c.Others(first))

			// Somebody else changes it. A move overwrites the stranger unseen, who then comes again.
			netlab.MustWait(t, time.Minute, "a log to say who had it", func() error {
				if slices.ContainsFunc(c.Nodes, func(n *Node) bool { return strings.Contains(n.Daemon().Output(), "holder=stranger") }) {
					return nil
				}
				must(t, os.WriteFile(file+".stranger", []byte("stranger\n"), 0o600))
				must(t, os.Rename(file+".stranger", file))
				return errors.New("no log has holder=stranger")
			})
			second := holder(c.Nodes)

			must(t, second.Kill())
			holder(c.Others(second))
			must(t, second.Start())
			must(t, c.WaitFormed(bounded(t, time.Minute)))

			// Whoever was frozen does not take it back when it goes on.
			third := holder(c.Nodes)
			must(t, third.Daemon().Stop())
			holder(c.Others(third))
			must(t, third.Daemon().Cont())
			must(t, c.WaitFormed(bounded(t, time.Minute)))
			holder(c.Nodes)
		})
	}
}

// announced waits until a node says that its addresses are delivered to it, and how long that took.
func announced(t *testing.T, n *Node) {
	t.Helper()
	netlab.MustWait(t, 30*time.Second, n.Name+" to tell of its announcer", func() error {
		st, err := n.Status(t.Context())
		if err != nil {
			return err
		}
		if len(st.Announcers) != 1 || !st.Announcers[0].Here || !st.Announcers[0].Wanted || st.Announcers[0].Took <= 0 || st.Announcers[0].Unready != "" {
			return fmt.Errorf("it tells %+v", st.Announcers)
		}
		history, err := n.History(t.Context())
		if !slices.ContainsFunc(history, func(m api.Move) bool {
			return m.To == n.Name && strings.Contains(m.Reason, "moved V here in")
		}) {
			err = errors.Join(err, fmt.Errorf("the history is %+v", history))
		}
		return err
	})
}

// TestAddressesMoveToANodeThatCanAnnounce: the addresses go where they can be announced, and a node that could not take
// them is known before.
func TestAddressesMoveToANodeThatCanAnnounce(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	for _, n := range c.Nodes {
		driver := get[string](t)(n.WriteFile("driver.sh", fmt.Sprintf(`#!/bin/sh
test -e %[1]s/warns && exec echo '{"ok": true, "here": true, "warning": "take care"}'
test -e %[1]s/$RAFTVIP_DO && echo '{"ok": false, "error": {"class": "auth", "text": "denied"}}' || echo '{"ok": true, "here": true}'
`, n.Dir)))
		must(t, os.Chmod(driver, 0o755))
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("raft {\n heartbeat_timeout 1s\n}\nvrrp_instance V {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n  %s/24\n }\n announce arp\n announce exec %s root\n}\n", vip4, driver)))
	}
	must(t, c.Found(bounded(t, time.Minute)))
	first := owner(t, c, nil)
	others := c.Others(first)
	announced(t, first)

	warns := get[string](t)(first.WriteFile("warns", ""))
	if out := run(t, first, "announce", "check"); !strings.Contains(out, "yes; warning: take care") {
		t.Errorf("announce check hides the warning:\n%s", out)
	}
	must(t, os.Remove(warns))

	// A standby that lacks what it needs.
	get[string](t)(others[0].WriteFile("preflight", ""))
	r := get[Result](t)(others[0].Run(t.Context(), "announce", "check"))
	if r.Code != 1 || !strings.Contains(r.Stdout, "no: denied") {
		t.Errorf("announce check: %v", r)
	}
	netlab.MustWait(t, 10*time.Second, "the owner to tell of it", func() error {
		if out := run(t, first, "announce", "status"); !strings.Contains(out, "not ready: denied") {
			return errors.New(out)
		}
		r, err := first.Run(t.Context(), "status")
		if err == nil && !strings.Contains(r.Stdout, filepath.Join(others[0].Dir, "driver.sh")+" is not ready to take over the addresses of V: denied") {
			err = errors.New(r.Stdout)
		}
		return err
	})

	// An owner that cannot have the addresses delivered loses them to the one that could.
	get[string](t)(first.WriteFile("ensure", ""))
	run(t, first, "drain")
	owner(t, c, others[1])
	run(t, first, "undrain")
	get[string](t)(others[1].WriteFile("ensure", ""))
	run(t, others[1], "transfer", first.Name)
	netlab.MustWait(t, 30*time.Second, "the history to say why it went back", func() error {
		history, err := first.History(t.Context())
		if !slices.ContainsFunc(history, func(m api.Move) bool {
			return m.From == first.Name && m.To == others[1].Name && strings.Contains(m.Reason, "not announced: exec") && strings.Contains(m.Reason, "denied")
		}) {
			err = errors.Join(err, fmt.Errorf("%+v", history))
		}
		return err
	})
}

// TestAnnouncerFollowsTheVRRPMaster: with vrrp hybrid the network follows the VRRP master too, whoever has the lease.
func TestAnnouncerFollowsTheVRRPMaster(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 1, rivals: 1})
	k, n := rivals(t, c)[0], c.Nodes[0]
	asked := filepath.Join(n.Dir, "asked")
	driver := get[string](t)(n.WriteFile("driver.sh", "#!/bin/sh\ncase $RAFTVIP_DO in ensure | release) echo $RAFTVIP_DO >>"+asked+" ;; esac\necho '{\"ok\": true, \"here\": true}'\n"))
	must(t, os.Chmod(driver, 0o755))
	in := hybridV(150)
	in.More = []string{"announce arp", "announce exec " + driver + " root"}
	configureAll(t, c, in)
	must(t, c.Found(bounded(t, time.Minute)))
	last := func(want string) {
		t.Helper()
		netlab.MustWait(t, 30*time.Second, want+" to be asked", func() error {
			b, err := os.ReadFile(asked)
			if err == nil && !strings.HasSuffix(string(b), want+"\n") {
				err = fmt.Errorf("asked was %q", b)
			}
			return err
		})
	}
	last("ensure")
	k.start(t, hybridV(200))
	k.owns(t, vip4)
	last("release")
	k.stop(t)
	last("ensure")
}
