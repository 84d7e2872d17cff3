package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// An event happens to lb1, which owns, in a pair that runs the same file with either program.
type event struct {
	what string
	do   func(t *testing.T, c *Cluster, lb1 *teller)
	// keepalived and raftvip are what follows; raftvip's may be left out where it is the same. Why
	// is the reason of the difference.
	keepalived, raftvip outcome
	why                 string
	// priority is lb1's from now on, if it changes.
	priority int
}

// An outcome is what lb1 and lb2 tell, in order, and who answers for the address then. Of a state
// all hooks, the FIFO and a mail tell, of a changed priority the FIFO.
type outcome struct{ lb1, lb2, answers string }

// Outcomes of most events.
var (
	fault     = outcome{"FAULT", "MASTER", "lb2"}
	recovered = outcome{"BACKUP MASTER", "BACKUP", "lb1"}
	lowered   = outcome{"MASTER_PRIORITY BACKUP", "MASTER", "lb2"}
	raised    = outcome{"BACKUP_PRIORITY MASTER", "BACKUP", "lb1"}
)

// events are all, in their order. docs/migration-reference.md has them, too.
var events = []event{
	{what: "a check fails", do: func(t *testing.T, _ *Cluster, lb1 *teller) { lb1.touch(t, "bad") }, keepalived: fault},
	{what: "the check succeeds again", do: func(t *testing.T, _ *Cluster, lb1 *teller) { lb1.remove(t, "bad") }, keepalived: recovered},
	{what: "a number in a file lowers the priority", do: worth("-60"), keepalived: lowered, priority: 90},
	{what: "the number is 0 again", do: worth("0"), keepalived: raised, priority: 150},
	{what: "a tracked interface goes down", do: uplink("down"), keepalived: fault},
	{what: "the interface comes up", do: uplink("up"), keepalived: recovered},
	{
		what: "it is cut off from all others", do: func(t *testing.T, c *Cluster, _ *teller) { must(t, c.Lab.Isolate(c.Lab.Nodes()[0])) },
		keepalived: outcome{"", "MASTER", "lb1 lb2"}, raftvip: outcome{"BACKUP", "MASTER", "lb2"},
		why: "a node without a majority cannot know whether another one owns, and is silent",
	},
	{
		what: "the network is whole again", do: func(t *testing.T, c *Cluster, _ *teller) { must(t, c.Lab.Heal()) },
		keepalived: outcome{"", "BACKUP", "lb1"}, raftvip: outcome{"MASTER", "BACKUP", "lb1"},
		why: "lb1 had given the address up, and takes it back",
	},
	{
		what: "its daemon is killed", do: func(t *testing.T, _ *Cluster, lb1 *teller) { lb1.kill(t) },
		keepalived: outcome{"", "MASTER", "lb1 lb2"}, raftvip: outcome{"", "MASTER", "lb2"},
		why: "the kernel silences the address when the lease ends",
	},
	{what: "the daemon is started again", do: func(t *testing.T, _ *Cluster, lb1 *teller) { lb1.run(t, lb1.pairFile()) }, keepalived: recovered},
	{what: "the daemon is stopped", do: func(t *testing.T, _ *Cluster, lb1 *teller) { lb1.term(t) }, keepalived: outcome{"STOP", "MASTER", "lb2"}},
}

func worth(number string) func(*testing.T, *Cluster, *teller) {
	return func(t *testing.T, _ *Cluster, lb1 *teller) {
		t.Helper()
		must(t, os.WriteFile(filepath.Join(lb1.dir, "new"), []byte(number+"\n"), 0o600))
		must(t, os.Rename(filepath.Join(lb1.dir, "new"), filepath.Join(lb1.dir, "worth")))
	}
}

func uplink(state string) func(*testing.T, *Cluster, *teller) {
	return func(t *testing.T, c *Cluster, _ *teller) {
		t.Helper()
		exec1(t, c.Lab.Nodes()[0], "ip", "link", "set", "up0", state)
	}
}

// pairFile is the file of one of the pair. The delay has it stand by for so long that this is told.
func (b *teller) pairFile() string {
	return b.global(b.name) + fmt.Sprintf(`vrrp_script alive {
    script "/usr/bin/test ! -e %[1]s/bad"
    interval 1
    timeout 10
}
track_file worth {
    file %[1]s/worth
}
vrrp_instance V {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %[2]d
    preempt_delay 2
    advert_int 1
    version 3
    track_interface {
        up0
    }
    track_script {
        alive
    }
    track_file {
        worth
    }
    virtual_ipaddress {
        %[3]v/24
    }
%[4]s}
`, b.dir, b.priority, vip4, b.telling("V"))
}

// addUplink gives a host the interface that is tracked.
func addUplink(t *testing.T, h *netlab.Host) {
	t.Helper()
	exec1(t, h, "ip", "link", "add", "up0", "type", "veth", "peer", "name", "up1")
	exec1(t, h, "ip", "link", "set", "up1", "up")
	exec1(t, h, "ip", "link", "set", "up0", "up")
}

// TestBehaviourIsComparedWithKeepalived has a pair with keepalived, and one with raftvip and a witness, run the same file
// through the same events, and compares what they tell and who answers.
func TestBehaviourIsComparedWithKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	t.Parallel()
	t.Run("keepalived", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 0, rivals: 2, unjudged: true, unprobed: true})
		var pair []*teller
		for i, r := range rivals(t, c) {
			addUplink(t, r.host)
			b := r.teller(t, c, 150-50*i)
			b.run(t, b.pairFile())
			pair = append(pair, b)
		}
		happen(t, c, pair, func(e event) outcome { return e.keepalived })
	})
	t.Run("raftvip", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 3})
		var pair []*teller
		tie := c.Nodes[2]
		c.Nodes = c.Nodes[:2]
		for i, n := range c.Nodes {
			addUplink(t, n.Host)
			b := n.teller(t, 150-50*i)
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", patient+b.pairFile()))
			b.run = func(t *testing.T, _ string) { must(t, n.Start()) }
			pair = append(pair, b)
		}
		ctx := bounded(t, time.Minute)
		must(t, c.Found(ctx))
		must(t, tie.Join(ctx, get[Ticket](t)(TicketFrom(run(t, c.Nodes[0], "token", "create"))), "--witness"))
		must(t, tie.Start())
		c.Nodes = append(c.Nodes, tie)
		must(t, c.WaitFormed(ctx))
		happen(t, c, pair, func(e event) outcome {
			if e.why == "" {
				return e.keepalived
			}
			return e.raftvip
		})
	})
}

// happen has all events happen to a pair, and waits for what follows from each.
func happen(t *testing.T, c *Cluster, pair []*teller, follows func(event) outcome) {
	t.Helper()
	a, b := pair[0], pair[1]
	// How they get there when all start at once is a matter of who is first.
	a.until(t, "lb1 to own", a.v("MASTER", a.priority)...)
	b.until(t, "lb2 to stand by", b.v("BACKUP", b.priority)...)
	priority := a.priority
	for _, e := range events {
		if e.priority != 0 {
			priority = e.priority
		}
		e.do(t, c, a)
		want := follows(e)
		a.tellsOf(t, e.what, priority, want.lb1)
		b.tellsOf(t, e.what, b.priority, want.lb2)
		netlab.MustWait(t, 20*time.Second, e.what+": answers from "+want.answers, func() error {
			names, err := c.Lab.Owners(vip4)
			slices.Sort(names)
			if got := strings.NewReplacer(a.name, "lb1", b.name, "lb2").Replace(strings.Join(names, " ")); err == nil && got != want.answers {
				err = fmt.Errorf("%q", got)
			}
			return err
		})
	}
}

// tellsOf waits until a balancer has told of these changes, and no others.
func (b *teller) tellsOf(t *testing.T, what string, priority int, changes string) {
	t.Helper()
	var all, fifo []string
	for _, change := range strings.Fields(changes) {
		line := fmt.Sprintf("fifo INSTANCE \"V\" %s %d", change, priority)
		fifo = append(fifo, line)
		if strings.HasSuffix(change, "_PRIORITY") {
			all = append(all, line)
		} else {
			all = append(all, b.v(change, priority)...)
		}
	}
	if got := b.wait(t, what+": "+b.name, all...); !slices.Equal(got, fifo) {
		t.Errorf("%s: %s writes to the FIFO %q, want %q", what, b.name, got, fifo)
	}
}

// TestDifferencesPageListsWhatDiffers: the page for users has what differs, and what does not.
func TestDifferencesPageListsWhatDiffers(t *testing.T) {
	same := "In these events both run the same hooks, and the same machine answers:\n\n"
	differs := "| What happens to lb1 | keepalived | raftvip | Why |\n| --- | --- | --- | --- |\n"
	for _, e := range events {
		if e.why == "" {
			same += "- " + e.what + "\n"
		} else {
			differs += fmt.Sprintf("| %s | %s | %s | %s |\n", e.what, e.keepalived, e.raftvip, e.why)
		}
	}
	page := string(get[[]byte](t)(os.ReadFile("../../../docs/migration-reference.md")))
	for _, part := range []string{same, differs} {
		if !strings.Contains(page, "\n\n"+part+"\n") {
			t.Errorf("docs/migration-reference.md must have this paragraph:\n%s", part)
		}
	}
}

// String says it to a user.
func (o outcome) String() string {
	var told []string
	for _, node := range []struct{ name, changes string }{{"lb1", o.lb1}, {"lb2", o.lb2}} {
		if node.changes == "" {
			told = append(told, node.name+" runs no hook")
		} else {
			told = append(told, node.name+" reports "+strings.ReplaceAll(node.changes, " ", ", "))
		}
	}
	verb := " answers"
	if strings.Contains(o.answers, " ") {
		verb = " **both answer**"
	}
	return strings.Join(told, ", ") + "; " + strings.ReplaceAll(o.answers, " ", " and ") + verb
}
