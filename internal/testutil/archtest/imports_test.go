package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/raftvip/raftvip/"

// A pkg is a package of this module. All its files count, whatever system they
// are for.
type pkg struct {
	path  string   // without the module's
	uses  []string // what it imports directly
	deps  []string // all packages that it is built of, and what those import of others
	tests []string // what its tests import directly
}

// list reads the files itself: a result that came from "go list" would be cached
// for ever by "go test", which cannot see what another process reads.
func list(t *testing.T) []pkg {
	t.Helper()
	code, tests := make(map[string][]string), make(map[string][]string)
	root := filepath.Join("..", "..", "..")
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".") && file != root) {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(file, ".go") {
			return nil
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		dir, err := filepath.Rel(root, filepath.Dir(file))
		if err != nil {
			return err
		}
		of, path := code, filepath.ToSlash(dir)
		if strings.HasSuffix(file, "_test.go") {
			of = tests
		}
		of[path] = append(of[path], importsOf(t, parsed.Imports)...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var all []pkg
	for _, path := range slices.Sorted(maps.Keys(union(code, tests))) {
		deps := make(map[string]bool)
		for todo := slices.Clone(code[path]); len(todo) > 0; {
			next := todo[0]
			todo = todo[1:]
			if !deps[next] {
				deps[next] = true
				todo = append(todo, code[strings.TrimPrefix(next, module)]...)
			}
		}
		all = append(all, pkg{path: path, uses: code[path], deps: slices.Sorted(maps.Keys(deps)), tests: tests[path]})
	}
	return all
}

func importsOf(t *testing.T, specs []*ast.ImportSpec) []string {
	t.Helper()
	var paths []string
	for _, spec := range specs {
		path, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

func union(a, b map[string][]string) map[string][]string {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

// within tells whether path is the package or folder root, or below it.
func within(path, root string) bool {
	return path == root || strings.HasPrefix(path, root+"/")
}

// among tells whether path is in the list, or below one of its folders. The packages below
// internal/daemon and internal/server have fewer rights than their parents, and are listed by name.
func among(path string, list []string) bool {
	return slices.ContainsFunc(list, func(root string) bool {
		if root == "internal/daemon" || root == "internal/server" {
			return path == root
		}
		return within(path, root)
	})
}

// standard tells whether an import path is of the standard library: only there
// does the first element have no dot.
func standard(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	return !strings.Contains(first, ".")
}

// using returns those of paths that are in the folder root of this module.
func using(paths []string, root string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return !within(path, module+root)
	})
}

func TestPurePackagesUseOnlyTheStandardLibrary(t *testing.T) {
	rules := []struct {
		path   string
		below  bool // the packages in its folder as well
		reason string
	}{
		{"cluster/lease", true, "the arithmetic that makes ownership exclusive is pure, so that it can be read, modelled and tested without a cluster"},
		{"internal/transport/identity", true, "the rules for duplicate identities must not depend on a transport"},
		{"internal/policy", true, "the policy is a pure function of the health reports, and must not grant ownership"},
		{"internal/config/syntax", true, "the language is read without knowing what it is for, so that tools and fuzzers can use it alone"},
		{"vrrpcompat", false, "packets and elections are pure; the sockets are in vrrpcompat/vrrpnet"},
	}
	all := list(t)
	for _, rule := range rules {
		at := slices.IndexFunc(all, func(p pkg) bool { return p.path == rule.path })
		if at < 0 {
			t.Errorf("%s is gone: change the rule with it", rule.path)
			continue
		}
		for _, p := range all {
			if p.path != rule.path && !(rule.below && within(p.path, rule.path)) {
				continue
			}
			for _, d := range append(slices.Clone(p.deps), p.tests...) {
				if !standard(d) && !within(d, module+rule.path) {
					t.Errorf("%s uses %s, but may use the standard library only: %s", p.path, d, rule.reason)
				}
			}
		}
	}
}

func TestClusterAndVipDoNotImportEachOther(t *testing.T) {
	rules := []struct{ path, not, reason string }{
		{"vip", "cluster", "vip takes only a deadline, and must not depend on its source"},
		{"vip", "internal/transport", "vip takes only a deadline, and must not depend on its source"},
		{"vrrpcompat", "internal/transport", "a virtual router is told whether it may speak, never how that was decided; internal/vrrp tells it"},
		{"internal/testutil/netlab", "internal/transport", "the judge of a test must not share code with what it judges"},
		{"cluster", "vip", "the lease is decided without knowing what it is for; it reaches the addresses through internal/owner alone"},
		{"internal/testutil/netlab", "vip", "the judge of a test must not share code with what it judges"},
		{"internal/testutil/netlab", "cluster", "the judge of a test must not share code with what it judges"},
		{"vrrpcompat", "cluster", "a virtual router is told whether it may speak, never how that was decided; internal/vrrp tells it"},
		{"vrrpcompat", "vip", "what a virtual router decides reaches the addresses through internal/vrrp alone"},
		{"cluster", "vrrpcompat", "the lease is decided without knowing what it is for"},
		{"vip", "vrrpcompat", "vip takes only a deadline, and must not depend on its source"},
		{"internal/hook", "vip", "hooks report ownership, and must not be able to change it"},
		{"internal/hook", "cluster/group", "hooks report ownership, and must not be able to change it"},
		{"internal/hook", "internal/owner", "hooks report ownership, and must not be able to change it"},
		{"internal/testutil/netlab", "vrrpcompat", "the judge of a test must not share code with what it judges"},
	}
	for _, p := range list(t) {
		for _, rule := range rules {
			if !within(p.path, rule.path) {
				continue
			}
			if bad := using(p.deps, rule.not); len(bad) > 0 {
				t.Errorf("%s uses %s: %s", p.path, strings.Join(bad, ", "), rule.reason)
			}
			if bad := using(p.tests, rule.not); len(bad) > 0 {
				t.Errorf("a test of %s uses %s: %s", p.path, strings.Join(bad, ", "), rule.reason)
			}
		}
	}
}

// TestDaemonLinksNoCloudSDK: the libraries of providers are large, parse what others send and hold
// credentials, so the daemon has none of them. It talks to the programs that do.
func TestDaemonLinksNoCloudSDK(t *testing.T) {
	for _, p := range list(t) {
		for _, part := range []string{"cmd/raftvip-cloud/internal/cloud", "internal/testutil/cloudfake", "cmd/raftvip-bgp/internal/bgp"} {
			if bad := using(p.deps, part); p.path == "cmd/raftvip" && len(bad) > 0 {
				t.Errorf("the daemon is built with %s", strings.Join(bad, ", "))
			}
		}
		if within(p.path, "cmd/raftvip-cloud/internal/cloud") || within(p.path, "cmd/raftvip-register/internal/store") {
			continue
		}
		for _, path := range p.uses {
			for _, sdk := range []string{"github.com/aws/", "github.com/Azure/", "github.com/digitalocean/", "github.com/gophercloud/", "github.com/hetznercloud/", "github.com/oracle/", "golang.org/x/oauth2", "golang.org/x/crypto/ssh", "github.com/pkg/sftp"} {
				if strings.HasPrefix(path, sdk) {
					t.Errorf("%s imports %s: only a driver may", p.path, path)
				}
			}
		}
	}
}

// leaseReaders may depend on cluster/group, and on vip as well. TestOnlyListedPackagesCanOpenAGate limits what they may use.
var leaseReaders = []string{
	"internal/owner",               // turns a lease into addresses
	"internal/server",              // assembles the API
	"internal/server/view",         // reads the groups for the API
	"internal/server/status",       // reports both through the API
	"internal/server/commands",     // asks the owner to move, and the leader to apply
	"internal/server/diagnose",     // reports both to doctor
	"internal/server/forward",      // finds the leader
	"internal/server/quorum",       // finds the missing voters
	"internal/server/preflight",    // reads no lease, but reaches cluster/store through internal/health
	"internal/daemon/grouprunner",  // builds the owner of each group
	"internal/daemon/reporting",    // passes the status to metrics and hooks
	"internal/daemon/tiebreak",     // builds the tie-breakers of a pair
	"internal/daemon",              // joins the parts
	"internal/daemon/member",       // opens a node and its API server
	"internal/node/snapshot",       // copies the owner's state for display
	"internal/witness",             // hands over each group that it leads
	"internal/cli",                 // wires the daemon up
	"cmd/raftvip",                  // calls internal/cli
	"internal/lab/e2e",             // test code: looks at the whole product
	"internal/lab/cmd/chaos",       // test code: the same, beside keepalived
	"internal/lab/trial",           // test code: the trials of that
	"internal/lab/cmd/sim",         // test code: runs whole daemons
	"internal/lab/differential",    // test code: the same
	"internal/testutil/daemontest", // test code: the same
	"internal/daemon/traces",       // test code: the same
}

// TestClusterPackagesImportOnlyLowerLayers: authority flows down the list of cluster/DESIGN.md, "Parts".
func TestClusterPackagesImportOnlyLowerLayers(t *testing.T) {
	rules := []struct{ path, not, reason string }{
		{"cluster/state", "cluster/store", "the replicated state must not depend on one node's disk or network"},
		{"cluster/state", "internal/transport/port", "the replicated state must not depend on one node's disk or network"},
		{"cluster/state", "cluster/group", "the replicated state must not grant a lease"},
		{"internal/transport/beat", "cluster/state", "the transport of heartbeats must not depend on the lease rules or the state"},
		{"internal/transport/beat", "cluster/group", "the transport of heartbeats must not depend on the lease rules or the state"},
		{"cluster/store", "internal/transport/port", "stored data must be readable without the network"},
		{"cluster/store", "cluster/group", "stored data must be readable without Raft"},
		{"internal/transport/port", "cluster/store", "the transport must not depend on the content of its messages"},
		{"internal/transport/port", "cluster/group", "the transport must not depend on the content of its messages"},
	}
	for _, p := range list(t) {
		all := append(slices.Clone(p.deps), p.tests...)
		for _, rule := range rules {
			if bad := using(all, rule.not); within(p.path, rule.path) && len(bad) > 0 {
				t.Errorf("%s uses %s: %s", p.path, strings.Join(bad, ", "), rule.reason)
			}
		}
		if len(using(all, "cluster/group")) > 0 && !within(p.path, "cluster") && !among(p.path, leaseReaders) {
			t.Errorf("%s uses cluster/group: only the packages in leaseReaders may read a lease", p.path)
		}
	}
}

// TestOnlyOwnerImportsBothLeaseAndAddresses: the lease becomes addresses in one place. Others see the addresses
// and of the cluster its replicated state only, which grants nothing.
func TestOnlyOwnerImportsBothLeaseAndAddresses(t *testing.T) {
	const reason = "authority flows one way, from the lease to the addresses, in one place that can be read"
	for _, p := range list(t) {
		if among(p.path, leaseReaders) || p.path == "internal/daemon/twocards" { // it holds only tests
			continue
		}
		both := append(slices.Clone(p.deps), p.tests...)
		lease := slices.DeleteFunc(using(both, "cluster"), func(path string) bool {
			return path == module+"cluster/state" || path == module+"internal/transport/identity"
		})
		if len(using(both, "vip")) > 0 && len(lease) > 0 {
			t.Errorf("%s uses both vip and %s: %s", p.path, strings.Join(lease, ", "), reason)
		}
	}
}

// TestSafetyCoreImportsNoHealthChecks: the code between the lease and the addresses must not depend on health checks.
// The owner gets their results only as decisions of internal/policy.
func TestSafetyCoreImportsNoHealthChecks(t *testing.T) {
	authority := []string{"cluster", "internal/pair", "internal/owner", "vip"}
	all := list(t)
	for advice, reason := range map[string]string{
		"internal/check":              "a check that hangs or lies can move the group, and nothing else",
		"internal/health":             "a health report must not grant ownership",
		"internal/policy":             "the policy prefers an owner, but only the lease permits one",
		"internal/placement":          "the choice of an interface must not grant ownership",
		"internal/vrrp":               "a virtual router can keep an address down, and says so when it is asked",
		"internal/hook":               "the owner must not wait for a hook",
		"internal/server":             "the API calls the safety core, never the reverse",
		"internal/daemon/grouprunner": "grouprunner assembles the safety core, never the reverse",
		"internal/daemon":             "the daemon assembles the safety core, never the reverse",
	} {
		for _, p := range all {
			if !among(p.path, authority) {
				continue
			}
			if p.path == "internal/owner" && advice == "internal/policy" {
				continue // it takes candidates and a decision; decide puts the lease first
			}
			if bad := using(append(slices.Clone(p.deps), p.tests...), advice); len(bad) > 0 {
				t.Errorf("%s uses %s: %s", p.path, strings.Join(bad, ", "), reason)
			}
		}
	}
}

// TestInternalPackagesHaveOnlyListedImporters: each of these packages may be imported directly only by those in its row.
func TestInternalPackagesHaveOnlyListedImporters(t *testing.T) {
	all := list(t)
	for imported, rule := range map[string]struct {
		by     []string
		reason string
	}{
		"internal/owner":       {[]string{"internal/node/snapshot", "internal/daemon/reporting", "internal/server/commands", "internal/server/quorum", "internal/server/status", "internal/server/view", "internal/daemon/grouprunner", "internal/daemon", "internal/witness"}, "grouprunner builds the owner; the other listed packages only read it or request a move"},
		"internal/owner/gates": {[]string{"internal/vrrp", "internal/daemon/grouprunner"}, "a group's gates can extend its deadline in the kernel"},
		"internal/pair":        {[]string{"cluster", "cluster/group", "internal/pair/lan", "internal/pair/cloud", "internal/daemon/tiebreak", "internal/lab/compat"}, "pair.Vote can grant the third vote, and a lease from the LAN"},
		"internal/health": {[]string{"internal/server", "internal/server/commands", "internal/server/diagnose", "internal/server/preflight", "internal/server/status", "internal/server/view", "internal/server/outage", "internal/daemon/grouprunner", "internal/daemon", "internal/witness", "internal/network/knock"},
			"health reports must reach the owner only through the policy"},
		"internal/dataplane/loopback": {[]string{"internal/daemon/grouprunner", "internal/cli"}, "its addresses answer without a lease"},
		"internal/placement":          {[]string{"internal/dataplane", "internal/dataplane/loopback", "internal/node/configfile", "internal/vrrp", "internal/conflict", "internal/daemon/grouprunner", "internal/daemon/member", "internal/daemon/reporting", "internal/server", "internal/server/commands", "internal/server/diagnose", "internal/server/preflight", "internal/server/status", "internal/daemon", "internal/daemon/twocards", "internal/cli", "internal/cli/migrate"}, "the owner is given addresses, not where they come from"},
		"internal/vrrp":               {[]string{"internal/server/status", "internal/daemon/grouprunner", "internal/daemon", "internal/cli/migrate"}, "the owner reaches VRRP only through an interface"},
		"internal/dataplane":          {[]string{"internal/daemon/grouprunner", "internal/daemon", "internal/cli"}, "the data plane can add addresses to the kernel"},
		"internal/hook":               {[]string{"internal/daemon/reporting", "internal/monitor/dump"}, "only reporting passes the node's state to hooks"},
		"internal/daemon/grouprunner": {[]string{"internal/daemon/reporting", "internal/daemon"}, "the API reaches a group's runner only through an interface"},
		"internal/node/configfile":    {[]string{"internal/daemon/startup", "internal/daemon", "internal/cli", "internal/cli/migrate"}, "other packages take a parsed configuration"},
		"internal/sys/systemd":        {[]string{"internal/daemon/startup", "internal/daemon/reporting", "internal/daemon/inplace", "internal/daemon", "internal/cli", "internal/witness"}, "only packages that know the daemon's or the witness's state may notify systemd"},
		"internal/server":             {[]string{"internal/daemon/reporting", "internal/daemon/member", "internal/daemon", "internal/witness", "internal/cli"}, "lower layers must not depend on the API server"},
		"internal/daemon":             {[]string{"internal/cli"}, "only the command line may start a daemon or a witness"},
		"internal/witness":            {[]string{"internal/cli"}, "only the command line may start a daemon or a witness"},
	} {
		for _, p := range all {
			if p.path == imported || within(p.path, "internal/lab/e2e") || within(p.path, "internal/lab/cmd/chaos") || p.path == "internal/lab/trial" || p.path == "internal/lab/cmd/sim" || p.path == "internal/testutil/daemontest" {
				continue
			}
			if slices.Contains(slices.Concat(p.uses, p.tests), module+imported) && !slices.Contains(rule.by, p.path) {
				t.Errorf("%s imports %s: %s", p.path, imported, rule.reason)
			}
		}
	}
}

// TestOnlyListedPackagesCanOpenAGate: an import of vip or cluster/group is no permission to make an address answer.
// Only the listed packages may use the identifiers that can do so.
func TestOnlyListedPackagesCanOpenAGate(t *testing.T) {
	grants := map[string][]string{
		"vip":           {"Gate", "NewGate", "ShutAll", "Keeper", "NewKeeper", "KeeperConfig", "Holding", "SetAll", "Want", "Wanted"},
		"cluster/group": {"LeaseSink"},
		"vip/guard":     {"Open", "Guard"},
	}
	may := []string{
		"cluster", "vip", // define these identifiers
		"internal/dataplane",                                                                         // opens the guard, and makes gates and the keeper
		"internal/daemon/grouprunner",                                                                // connects a lease to its gate
		"internal/owner",                                                                             // opens the gate by the lease, and says what is wanted
		"internal/vrrp",                                                                              // has gates of its own beneath that, and those without a lease
		"internal/daemon",                                                                            // makes the keeper of instances without a lease
		"internal/lab/e2e", "internal/lab/cmd/chaos", "internal/lab/trial", "internal/lab/cmd/bench", // test code
	}
	root := filepath.Join("..", "..", "..")
	for _, p := range list(t) {
		if among(p.path, may) {
			continue
		}
		files, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(p.path), "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for of, names := range grants {
				for _, name := range selected(t, file, module+of) {
					if slices.Contains(names, name) {
						t.Errorf("%s uses %s of %s: that can make an address answer, which %s must not do", file, name, of, p.path)
					}
				}
			}
		}
	}
}

// selected are the names of a package that a file uses.
func selected(t *testing.T, file, path string) []string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	local := ""
	for _, spec := range parsed.Imports {
		if imported := importsOf(t, []*ast.ImportSpec{spec}); imported[0] == path {
			local = path[strings.LastIndex(path, "/")+1:]
			if spec.Name != nil {
				local = spec.Name.Name
			}
		}
	}
	var names []string
	ast.Inspect(parsed, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := sel.X.(*ast.Ident); ok && local != "" && x.Name == local {
				names = append(names, sel.Sel.Name)
			}
		}
		return true
	})
	return names
}

// TestMonitoringCannotChangeOwnership: monitoring must not change a node's state, and the owner
// must not wait for monitoring.
func TestMonitoringCannotChangeOwnership(t *testing.T) {
	all := list(t)
	for _, observer := range []string{"internal/monitor/metrics", "internal/monitor/statuspage", "internal/monitor/dump"} {
		for _, p := range all {
			if p.path == observer {
				for _, not := range []string{"cluster/group", "cluster/store", "internal/owner", "internal/server", "vip"} {
					if bad := using(p.uses, not); len(bad) > 0 {
						t.Errorf("%s uses %s: monitoring may read only the status that the API reports", p.path, strings.Join(bad, ", "))
					}
				}
				continue
			}
			if bad := using(append(slices.Clone(p.uses), p.tests...), observer); len(bad) > 0 && p.path != "internal/daemon/reporting" && !within(p.path, "internal/monitor/statuspage") && p.path != "internal/lab/compat" {
				t.Errorf("%s uses %s: only internal/daemon/reporting may import the monitoring packages", p.path, strings.Join(bad, ", "))
			}
		}
	}
}
