package cli_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var (
	oneAddress   = dt.File(100)
	twoAddresses = strings.Replace(oneAddress, "/24\n", "/24\n192.0.2.101/24\n", 1)
)

func (o operator) addresses(m *dt.Machine) string {
	o.t.Helper()
	var all []string
	for _, v := range runJSON[[]api.VIP](o, m, "vip list") {
		all = append(all, v.Prefix.String())
	}
	return strings.Join(all, " ")
}

// reload writes a file, whose reload must make exactly these changes to the cluster.
func (o operator) reload(m *dt.Machine, file string, changes ...string) {
	o.t.Helper()
	m.WriteConfig(file)
	if got := runJSON[api.ReloadResult](o, m, "reload").Changes; !slices.Equal(got, changes) {
		o.t.Errorf("reload on %v changed %q, want %q", m, got, changes)
	}
}

func drifts(text string) func(api.Node) bool {
	return func(n api.Node) bool { return len(n.Drift) == 1 && strings.Contains(n.Drift[0], text) }
}

func noDrift(st api.Status) bool { return len(st.Config.Drift)+len(st.Config.Pending) == 0 }

func TestReloadOfAnInvalidFileChangesNothingAndIsReported(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		_, n2, n3 := o.startThree(oneAddress)
		log := restartWithLog(n2)
		o.awaitFormed()
		before, at := n2.Status().Cluster, n2.ConfigPath+":6"

		n2.WriteConfig(strings.Replace(twoAddresses, ".100/", ".300/", 1))
		o.fails(n2, "reload", 1, at)
		o.must(containsAll(n2.Status().Config.Error, at))
		o.run(n2, "status --verbose", "the configuration file is not in force", at)
		o.awaitMember(n2, func(n api.Node) bool { return strings.Contains(n.ConfigError, at) })
		o.awaitStatus(warns("n2"), n3)
		o.must(containsAll(log.String(), "reload changed nothing", at))

		n2.WriteConfig(dt.File(100, "priorty 7"))
		o.fails(n2, "reload", 1, n2.ConfigPath+`:8: unknown keyword "priorty"; did you mean priority?`)
		n2.WriteConfig("")
		o.fails(n2, "reload", 1, n2.ConfigPath+":1: no known block")
		if now := n2.Status().Cluster; now.Version != before.Version || now.Term != before.Term {
			o.t.Errorf("the cluster is %+v, and was %+v", now, before)
		}

		n2.WriteConfig(oneAddress)
		n2.Stop()
		n2.Start()
		o.awaitMember(n2, func(n api.Node) bool { return n.ConfigError == "" })
	})
}

func TestOnlyANewerFileChangesTheCluster(t *testing.T) {
	testutil.Long(t)
	const added, removed = "instance WEB: address 192.0.2.101/24 added", "instance WEB: address 192.0.2.101/24 removed"
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.reload(n2, twoAddresses, added)
		o.AwaitOwner(vip(1), n1)
		o.awaitMember(n2, func(n api.Node) bool { return len(n.Drift) == 0 })
		o.awaitMember(n1, drifts("in the cluster only"))
		o.awaitMember(n3, drifts("in the cluster only"))
		o.run(n3, "status", "drift: instance WEB: address 192.0.2.101/24 is in the cluster only")

		// An older file needs --force, also after a restart and another edit.
		older := []string{"the file would undo changes of the cluster", added, "--force"}
		o.fails(n3, "reload", 9, older...)
		o.must(containsAll(o.addresses(n3), "192.0.2.100/24 192.0.2.101/24"))
		n3.Stop()
		n3.Start()
		o.awaitFormed()
		n3.WriteConfig(strings.Replace(oneAddress, "51", "52", 1))
		o.fails(n3, "reload", 9, older...)
		n3.WriteConfig(oneAddress)
		o.run(n3, "reload --force", "cluster: "+removed)
		o.reload(n3, twoAddresses, added)
		if st := n3.Status(); !noDrift(st) {
			o.t.Errorf("after the reload: %+v", st.Config)
		}

		// An address of "vip add" does not belong to the file.
		o.run(n3, "vip add 192.0.2.107/24@simlan0 --instance WEB")
		o.reload(n3, oneAddress, removed)
		time.Sleep(time.Second)
		if got := o.addresses(n3); got != "192.0.2.100/24 192.0.2.107/24" {
			o.t.Errorf("the addresses are %s", got)
		}
	})
}

func TestReloadRefusesToRemoveTheLastAddress(t *testing.T) {
	operate(t, func(o operator) {
		m := o.Start(oneAddress)[0]
		m.WriteConfig("vrrp_instance WEB {\n interface simlan0\n virtual_router_id 51\n no_virtual_ipaddress\n}\n")
		o.fails(m, "reload", 9, "the file would remove the only virtual address: 192.0.2.100")
	})
}

// unconfirmed is in the warning of a reload that could not compare its file with the leader's state.
const unconfirmed = "this node's state may be out of date"

// forceReload repeats "reload --force" until it has reached the leader.
func (o operator) forceReload(m *dt.Machine) (done api.ReloadResult) {
	o.t.Helper()
	o.await(func() error {
		r := try(m, "reload --force --json")
		if r.code != 0 || strings.Contains(r.stdout, unconfirmed) {
			return fmt.Errorf("reload on %v: %+v", m, r)
		}
		return json.Unmarshal([]byte(r.stdout), &done)
	})
	return done
}

// A file is compared with the cluster's state, not with the copy of a node that has just started.
func TestReloadOnANodeThatIsBehind(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, _, n3 := o.startThree(oneAddress)
		n3.Kill()
		n1.WriteConfig(strings.Replace(oneAddress, "51", "52", 1))
		o.run(n1, "reload")
		heal := n3.Isolate()
		n3.Start()
		time.Sleep(time.Second)
		n3.WriteConfig(strings.Replace(oneAddress, "51", "53", 1))
		o.fails(n3, "reload --force", 4)
		n3.WriteConfig(dt.File(90))
		o.run(n3, "reload --json", unconfirmed)
		o.run(n3, "vip list", "192.0.2.100")
		backup := try(n3, "backup -")
		o.must(errors.Join(backup.is(0), containsAll(backup.stderr, "may lack")))

		n3.Kill()
		heal()
		n3.Start()
		if r := o.forceReload(n3); len(r.Changes) != 1 {
			o.t.Errorf("a file that agrees with this node's log, but not with the cluster: %+v", r)
		}
	})
}

func TestReloadSwitchesBetweenTogetherAndSeparate(t *testing.T) {
	testutil.Long(t)
	silent := instances(0, spread(2)...)
	together, separate := raftBlock("ownership together")+silent, raftBlock("ownership separate")+silent
	const split = "instance a: ownership group changed from default to a"
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(silent)
		o.AwaitOwner(vip(1), n1)
		o.reload(n3, together)
		o.reload(n2, separate, split, "instance b: ownership group changed from default to b")
		o.awaitStatus(noDrift, n1, n2)
		o.reload(n1, silent)
		o.awaitStatus(noDrift, n2)

		o.fails(n3, "reload", 9, "the file would undo changes of the cluster", split, "--force")
		o.awaitStatus(func(st api.Status) bool {
			return slices.Contains(st.Config.Drift, "instance a: ownership group is default in the file, a in the cluster")
		}, n3)

		// An instance that no file names keeps its group.
		o.run(n2, "vip add 192.0.2.107/24@simlan0 --instance more")
		n2.WriteConfig(separate + "vrrp_sync_group more { group { a b } }\n")
		o.fails(n2, "reload", 1, "instance a would join ownership group more", "give the vrrp_sync_group another name")
		o.reload(n2, together, "instance a: ownership group changed from a to default", "instance b: ownership group changed from b to default")
		o.awaitStatus(noDrift, n1, n3)
		o.reload(n1, together)
		o.AwaitOwner(vip(0), n1)
		o.AwaitOwner(vip(1), n1)
	})
}

// The test runs both commands that a pending removal names.
func TestRemovalWaitsForTheOwner(t *testing.T) {
	const pending = "pending: the cluster keeps 192.0.2.100"
	typo := strings.Replace(oneAddress, ".100/", ".101/", 1)
	operate(t, func(o operator) {
		all := o.Start(oneAddress, oneAddress)
		n1, n2 := all[0], all[1]
		n2.WriteConfig(typo)
		o.run(n2, "reload --dry-run", pending)
		o.run(n2, "reload --dry-run --force", "cluster: instance WEB: address 192.0.2.100/24 removed")
		if !noDrift(n1.Status()) || !noDrift(n2.Status()) {
			o.t.Fatal("a dry run has changed something")
		}
		o.run(n2, "reload", pending)
		o.awaitStatus(func(st api.Status) bool { return len(st.Config.Pending) == 1 }, n2)
		o.run(n1, "reload", "nothing has changed")
		o.AwaitOwner(dt.VIP, n1)

		n1.WriteConfig(typo)
		o.run(n1, "reload", "192.0.2.100/24 removed")
		o.awaitStatus(noDrift, n2)
		n2.WriteConfig(oneAddress)
		o.run(n2, "reload --force", "192.0.2.101/24 removed")
		o.AwaitOwner(dt.VIP, n1)
	})
}
