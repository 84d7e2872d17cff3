package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

var twoGroups = []netip.Addr{vip4, vip4.Next()}

var registerBuilt struct {
	once sync.Once
	err  error
}

// needRegisterDriver builds raftvip-register beside the daemon.
func needRegisterDriver(t *testing.T) {
	registerBuilt.once.Do(func() { registerBuilt.err = BuildDriver(t.Context(), binary(t), "raftvip-register") })
	must(t, registerBuilt.err)
}

// TestPairWithARegisterSurvivesEitherLoss: with an ssh account as its tie-breaker, a pair survives the loss of either node.
func TestPairWithARegisterSurvivesEitherLoss(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	p := newPair(t, pairSetup{vips: twoGroups})
	needRegisterDriver(t)
	sshd := get[*netlab.SSHD](t)(p.Lab.StartSSHD(t.Context(), p.Lab.Client(0)))
	for _, n := range p.Nodes {
		p.addToRaft(n, fmt.Sprintf("register {\n key %s\n known_hosts %s\n}", sshd.Key, sshd.KnownHosts))
	}
	p.form("owner")
	p.undisturbed(p.a, func() {
		if out := run(t, p.b, "tiebreak", "set", sshd.Location); !strings.Contains(out, "survives the loss of either node; at most one node answers") {
			t.Errorf("tiebreak set printed:\n%s", out)
		}
	})
	p.settled("register", p.a)

	var unblock func()
	p.undisturbed(p.a, func() { unblock = p.blockPort() })
	p.warns(p.b, "waits for "+p.a.Name)
	unblock()
	p.settled("register", p.a)

	must(t, p.a.Daemon().Stop())
	p.serves(p.b)
	must(t, p.a.Daemon().Cont())
	p.settled("register", p.a)

	// A store that was emptied is the wrong store. The vote then follows the owner.
	marker := get[[]string](t)(filepath.Glob(sshd.Dir + "/*/markers*"))[0]
	p.undisturbed(p.a, func() {
		must(t, os.Rename(marker, marker+".away"))
		if out := run(t, p.a, "tiebreak", "show"); !strings.Contains(out, "lacks the marker") {
			t.Errorf("tiebreak show printed:\n%s", out)
		}
	})
	p.await(p.b, "the vote on the owner", func(st api.Status) bool { return st.Tiebreak.Holder == p.a.Name && st.Health.State == api.Degraded })
	must(t, os.Rename(marker+".away", marker))
	run(t, p.a, "tiebreak", "show")
	p.settled("register", p.a)

	// The survivor needs the register only once.
	must(t, p.a.Kill())
	p.serves(p.b)
	must(t, p.Lab.Isolate(p.Lab.Client(0)))
	p.stop(p.b)
	must(t, p.b.Start())
	p.serves(p.b)
}

// TestPairRefusesABadStore: a store in which every create succeeds would give two owners.
func TestPairRefusesABadStore(t *testing.T) {
	p := newPair(t, pairSetup{})
	needRegisterDriver(t)
	script := filepath.Join(p.Lab.Dir(), "overwrites.sh")
	must(t, os.WriteFile(script, []byte(`#!/bin/sh
file=$0.$(echo "$2" | tr / _)
if [ "$1" = create ]; then echo "$3" >"$file" && echo created
elif [ -e "$file" ]; then echo "found $(cat "$file")"
else echo absent; fi
`), 0o700))
	for _, n := range p.Nodes {
		p.addToRaft(n, fmt.Sprintf("register {\n command bad %q root\n}", script))
	}
	p.form("owner")
	fails(t, p.a, 1, []string{"let both nodes create"}, "tiebreak", "set", "exec:bad")
	p.settled("owner", p.a)

	run(t, p.a, "tiebreak", "set", "off")
	p.stop(p.b)
	p.await(p.a, "silence", func(st api.Status) bool { return st.Tiebreak.Mode == "off" && st.Health.State == api.Outage })
}
