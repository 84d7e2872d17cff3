package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// documentedVIP is the virtual address in the documentation and in deploy.
var documentedVIP = netip.MustParseAddr("192.0.2.10")

// envFleetRoot names a directory with another system for the machines of a fleet, such as bin/roots/trixie.
const envFleetRoot = "RAFTVIP_FLEET_ROOT"

// A fleet is machines with systemd and without raftvip, named and numbered as in the
// documentation: lb1 at 192.0.2.11, and so on.
type fleet struct {
	t        *testing.T
	ctx      context.Context
	lab      *netlab.Lab
	machines []*netlab.Machine
	truth    *truthTally // nil until a truthWatch has been judged
	// hasProvider means that a cloud provider moves the addresses.
	hasProvider bool
	// slowAnswer is that of the dialer in webClients.
	slowAnswer time.Duration
}

// newFleet boots n machines. Tests run in parallel.
func newFleet(t *testing.T, n int) *fleet {
	t.Helper()
	binary(t)
	t.Parallel()
	return bootFleet(t, netlab.Options{Nodes: n})
}

// bootFleet boots a machine in each node of a new lab.
func bootFleet(t *testing.T, o netlab.Options) *fleet {
	t.Helper()
	o.Subnet4 = cmp.Or(o.Subnet4, netip.PrefixFrom(documentedVIP, 24).Masked())
	f := &fleet{t: t, ctx: bounded(t, 20*time.Minute)}
	f.lab = netlab.ForTest(t, o)
	f.machines = get[[]*netlab.Machine](t)(BootFrom(f.ctx, f.lab, cmp.Or(os.Getenv(envFleetRoot), "/"), func(m *netlab.Machine) error {
		// Reading package lists and indexing man pages would take seconds at each installation.
		// Images for containers tell dpkg to leave /usr/share/doc out.
		_, err := m.Must(f.ctx, "rm -rf /var/lib/apt/lists/* /var/lib/man-db/auto-update /etc/dpkg/dpkg.cfg.d/*")
		return err
	}))
	return f
}

// run runs a line that has to succeed, and returns what it printed.
func (f *fleet) run(m *netlab.Machine, line string) string {
	f.t.Helper()
	return get[string](f.t)(m.Must(f.ctx, line))
}

// distribute copies a file to all machines.
func (f *fleet) distribute(from, to string) {
	f.t.Helper()
	for _, m := range f.machines {
		must(f.t, m.Install(from, to, 0o755))
	}
}

// install installs the package on all machines.
func (f *fleet) install() {
	f.t.Helper()
	f.distribute(quickDeb(f.t, "1.0"), "/tmp/raftvip.deb")
	for _, m := range f.machines {
		f.run(m, "dpkg --install /tmp/raftvip.deb")
	}
}

// eventually waits for a condition that is too expensive to ask for without a pause.
func (f *fleet) eventually(what string, cond func() error) {
	f.t.Helper()
	netlab.MustWait(f.t, 2*time.Minute, what, func() error {
		err := cond()
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err
	})
}

// waitVoters waits until the cluster has n voters that all answer, and returns that status.
// raftvip is the command that runs the program on m.
func (f *fleet) waitVoters(m *netlab.Machine, raftvip string, n int) (st api.Status) {
	f.t.Helper()
	f.eventually(fmt.Sprint(n, " voters"), func() error {
		out, err := m.Must(f.ctx, raftvip+" status --json")
		if err != nil {
			return err
		}
		st = api.Status{}
		must(f.t, json.Unmarshal([]byte(out), &st))
		if st.Cluster.Voters != n || st.Cluster.Reachable != n {
			return fmt.Errorf("%d of %d answer", st.Cluster.Reachable, st.Cluster.Voters)
		}
		return nil
	})
	return st
}

// waitOwner waits until one of the candidates answers for the address, and no other machine.
func (f *fleet) waitOwner(vip netip.Addr, candidates ...*netlab.Machine) *netlab.Machine {
	f.t.Helper()
	var hosts []*netlab.Host
	byHost := make(map[*netlab.Host]*netlab.Machine)
	for _, m := range candidates {
		hosts, byHost[m.Host] = append(hosts, m.Host), m
	}
	return byHost[get[*netlab.Host](f.t)(f.lab.WaitOwner(bounded(f.t, 2*time.Minute), vip, hosts...))]
}

// judgeP1 fails the test if two machines answer for documentedVIP at once from now on.
func (f *fleet) judgeP1() {
	f.t.Helper()
	p := get[*netlab.Prober](f.t)(f.lab.StartProber(netlab.ProberOptions{VIPs: []netip.Addr{documentedVIP}}))
	f.t.Cleanup(func() {
		p.Stop()
		netlab.MustHoldP1(f.t, p)
	})
}

// A guide types the command blocks of one page, in their order.
type guide struct {
	*fleet
	// on has the machines of each prompt. Commands without a prompt run on the first machine.
	on     map[string][]*netlab.Machine
	page   string
	blocks [][]typedCommand
	token  string // the last join token that a command printed
}

// guide opens a page, named from the root of the repository. The test fails if it leaves a
// block out.
func (f *fleet) guide(page string) *guide {
	f.t.Helper()
	g := &guide{fleet: f, page: page, blocks: runnableBlocks(f.t, filepath.Join(repository, page))}
	g.on = map[string][]*netlab.Machine{"all": f.machines, "": f.machines[:1]}
	for i, m := range f.machines {
		g.on[m.Name] = f.machines[i : i+1]
	}
	f.t.Cleanup(func() {
		if len(g.blocks) > 0 && !f.t.Failed() {
			f.t.Errorf("%s: the test does not run %q", page, g.blocks)
		}
	})
	return g
}

// upTo and from limit a guide to one side of a heading, for a page that two tests share.
func (g *guide) upTo(heading string) *guide {
	above, _ := g.cut(heading)
	g.blocks = runnableIn(above)
	return g
}

func (g *guide) from(heading string) *guide {
	_, below := g.cut(heading)
	g.blocks = runnableIn(below)
	return g
}

func (g *guide) cut(heading string) (above, below string) {
	g.t.Helper()
	above, below, found := strings.Cut(string(get[[]byte](g.t)(os.ReadFile(filepath.Join(repository, g.page)))), "\n"+heading+"\n")
	if !found {
		g.t.Fatalf("%s has no heading %q", g.page, heading)
	}
	return above, below
}

// take returns the next block, for a test that runs it by itself.
func (g *guide) take() []typedCommand {
	g.t.Helper()
	if len(g.blocks) == 0 {
		g.t.Fatal("the page has no further command block")
	}
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	return block
}

// next runs the next block.
func (g *guide) next() {
	g.t.Helper()
	for _, c := range g.take() {
		if len(g.on[c.host]) == 0 {
			g.t.Fatalf("%s# %s: there is no such machine", c.host, c.line)
		}
		for _, m := range g.on[c.host] {
			if c.runnable() {
				g.enter(m, c)
			}
		}
	}
}

// rest runs all blocks that are left.
func (g *guide) rest() {
	g.t.Helper()
	for len(g.blocks) > 0 {
		g.next()
	}
}

// onlyLooks matches commands that a reader repeats until the step before has taken effect.
var onlyLooks = regexp.MustCompile(`raftvip (status|witness list|announce)\b|^journalctl `)

// exitNoLeader is the exit code of a command that was refused during an election.
const exitNoLeader = 4

// enter runs a command, which has to succeed and to print what the page shows.
func (g *guide) enter(m *netlab.Machine, c typedCommand) {
	g.t.Helper()
	line := strings.ReplaceAll(c.line, "rvt1.…", g.token)
	g.eventually(m.Name+"# "+line, func() error {
		o := get[netlab.Output](g.t)(m.Run(g.ctx, line))
		switch {
		case o.Code == 0 && (c.output == "" || o.Stdout == c.output):
			g.t.Logf("%s# %s\n%s%s", m.Name, line, o.Stdout, o.Stderr)
			if ticket, err := TicketFrom(o.Stdout); err == nil {
				g.token = ticket.Token
			}
			return nil
		case c.output == "" && o.Code != exitNoLeader && !onlyLooks.MatchString(line):
			journal, _ := m.Journal(g.ctx, "raftvip")
			g.t.Fatalf("%s# %s: %v\nwant success; journal:\n%s", m.Name, line, o, journal)
		}
		return fmt.Errorf("%v", o)
	})
}

// shell runs a script outside of all machines, in dir, and returns what it printed.
func shell(ctx context.Context, dir, script string, env ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), env...), 10*time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// quickDeb returns a Debian package of "make install" and the shipped maintainer scripts, with
// the program that the tests have built anyway. TestPackageInstallsUpgradesAndPurges has the package of "make packages".
func quickDeb(t *testing.T, version string) string {
	t.Helper()
	get[string](t)(shell(t.Context(), repository, `
		exec 9>"$DIR/deb.lock"
		flock 9
		[ ! -e "$DIR/$RELEASE.deb" ] || exit 0
		umask 022
		stage=$DIR/stage
		if [ ! -d "$stage/DEBIAN" ]; then
			install -D "$BINARY" "$DIR/programs/raftvip"
			go build -ldflags "-s -w" -o "$DIR/programs/" ./cmd/raftvip-register
			make -o build install DRIVERS= PROGRAM_DIR="$DIR/programs" PREFIX=/usr DESTDIR="$stage"
			install -D -t "$stage/DEBIAN" deploy/package/deb/*
			find "$stage/etc" -type f -printf '/etc/%P\n' >"$stage/DEBIAN/conffiles"
		fi
		printf 'Package: raftvip\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' "$RELEASE" >"$stage/DEBIAN/control"
		dpkg-deb -Znone --build "$stage" "$DIR/$RELEASE.deb"`,
		"BINARY="+binary(t), "DIR="+built.dir, "RELEASE="+version))
	return filepath.Join(built.dir, version+".deb")
}
