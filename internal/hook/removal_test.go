package hook

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestLastStateOfARemovedInstance(t *testing.T) {
	const a, b, local = "192.0.2.1/24", "192.0.2.2/24", "fe80::1/64"
	in := func(s State, group string, addresses ...string) Present {
		p := Present{Subject: Subject{Kind: Instance}, State: s, OwnedBy: group}
		for _, text := range addresses {
			p.Addresses = append(p.Addresses, netip.MustParsePrefix(text))
		}
		return p
	}
	for name, c := range map[string]struct {
		old, other Present
		want       State
	}{
		"removed":                          {in(Master, "x", a), in(Master, "x", b), Fault},
		"merged":                           {in(Master, "x", a, local), in(Master, "x", a, b), Unknown},
		"an address is lost":               {in(Master, "x", a, b), in(Master, "x", b), Fault},
		"the same link-local address":      {in(Master, "x", local), in(Master, "x", local), Fault},
		"merged into a group of this node": {in(Master, "x", a), in(Master, "y", a, b), Unknown},
		"merged into a group of the peer":  {in(Master, "x", a), in(Backup, "y", a, b), Fault},
	} {
		if got := gone(c.old, []Present{c.other}, map[Subject]Present{c.other.Subject: c.other}).State; got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// A new ownership group is BACKUP until its first election, and the hooks may or may not see it before that.
func TestMergeIntoANewGroupRunsOnlyItsCommands(t *testing.T) {
	first, second := netip.MustParsePrefix("192.0.2.1/24"), netip.MustParsePrefix("192.0.2.2/24")
	in := func(name string, s State, addresses ...netip.Prefix) Present {
		return Present{Subject: Subject{Instance, name}, State: s, OwnedBy: name, Addresses: addresses}
	}
	for _, before := range [][2]State{{Master, Master}, {Backup, Master}, {Master, Backup}} {
		for _, seen := range [][]State{{Backup}, {Unknown, Backup}} {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, at(0, 0), func(c *config.Config) {
					old := config.Hooks{Fault: notify("old", "fault")}
					c.Instances = []*config.Instance{{Name: "A", Hooks: old}, {Name: "B", Hooks: old}, {Name: "C", Hooks: config.Hooks{Backup: notify("C", "backup")}}}
				})
				defer b.end()
				b.set(in("A", before[0], first), in("B", before[1], second))
				time.Sleep(5 * time.Second)
				for _, s := range seen {
					b.set(in("C", s, first, second))
				}
				b.want("5s C backup")
			})
		}
	}
}
