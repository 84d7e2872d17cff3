package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// codeOf returns the files of a package without its tests.
func codeOf(t *testing.T, path string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", "..", filepath.FromSlash(path), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
}

func nodesOf(t *testing.T, file string) iter.Seq[ast.Node] {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	return ast.Preorder(parsed)
}

// TestPartsOfTheServerDoNotReachEachOther: each part can be read without those that its row names.
func TestPartsOfTheServerDoNotReachEachOther(t *testing.T) {
	all := list(t)
	for part, others := range map[string][]string{
		"view":     {"status", "forward", "preflight", "quorum", "commands", "diagnose"},
		"status":   {"forward", "preflight", "quorum", "commands", "diagnose"},
		"forward":  {"status", "quorum", "commands", "diagnose"},
		"quorum":   {"status", "commands", "diagnose"},
		"diagnose": {"commands"},
		"commands": {"diagnose"},
	} {
		at := slices.IndexFunc(all, func(p pkg) bool { return p.path == "internal/server/"+part })
		if at < 0 {
			t.Fatalf("internal/server/%s is gone: change the rule with it", part)
		}
		for _, other := range others {
			if len(using(all[at].deps, "internal/server/"+other)) > 0 {
				t.Errorf("internal/server/%s depends on internal/server/%s", part, other)
			}
		}
	}
}

// TestStatusCannotChangeTheCluster: monitoring asks for the status many times a second, and any reader of the socket may.
// The two packages can call only what an interface of theirs names, so each such method must be listed here.
func TestStatusCannotChangeTheCluster(t *testing.T) {
	reads := strings.Fields(`AddressFaults Advertise CacheFault Changed ClockFault Completed Current DuplicateIPs Entries External FencedOut
		Findings GroupName Groups HeartbeatPath HookRuns LastAck LastKnownState Leaderless LogFault Lost LostAddresses OtherClusters Phase
		Probe Problems Progress PromiseRemaining Recent Removal Report Reports ResolveWithVMACs ReturnedNodes RotationWaits Secret Seen
		Self Snapshot State Status Suffrages SuffragesIn UpToDate View Warnings WithNotes Wrapped`)
	writers := map[string][]string{
		"cluster":                {"Node", "OpenNode", "Caller"},
		"cluster/group":          {"Group", "PeerCaller"},
		"cluster/state":          {"Command"},
		"cluster/store":          {"DataDir"},
		"internal/owner":         {"Owner", "Request"},
		"internal/server/outage": {"Log", "Source"},
		"internal/api":           {"Client"},
	}
	for _, file := range slices.Concat(codeOf(t, "internal/server/status"), codeOf(t, "internal/server/view")) {
		for of, names := range writers {
			for _, name := range selected(t, file, module+of) {
				if slices.Contains(names, name) {
					t.Errorf("%s uses %s of %s, which can change the cluster", file, name, of)
				}
			}
		}
		for n := range nodesOf(t, file) {
			switch n := n.(type) {
			case *ast.TypeAssertExpr:
				t.Errorf("%s asserts a type, which gets past a read-only interface", file)
			case *ast.InterfaceType:
				for _, m := range n.Methods.List {
					if len(m.Names) > 0 && !slices.Contains(reads, m.Names[0].Name) {
						t.Errorf("%s asks for the method %s: list it in this test if it only reads", file, m.Names[0].Name)
					}
				}
			}
		}
	}
}

// TestOnlyVerdictMakesProblems: status, its exit code, the metrics and doctor agree, because one package has all rules.
func TestOnlyVerdictMakesProblems(t *testing.T) {
	for _, p := range list(t) {
		if among(p.path, []string{"internal/api/verdict", "internal/lab", "internal/testutil"}) {
			continue
		}
		for _, file := range codeOf(t, p.path) {
			for n := range nodesOf(t, file) {
				literal, ok := n.(*ast.CompositeLit)
				if ok && len(literal.Elts) > 0 && strings.TrimLeft(types.ExprString(literal.Type), "[]*") == "api.Problem" {
					t.Errorf("%s makes a problem: add a fact and a rule to internal/api/verdict", file)
				}
			}
		}
	}
}

// TestVerdictIsPure: a table test can then show every rule.
func TestVerdictIsPure(t *testing.T) {
	effects := map[string][]string{
		"time":                            {"Now", "Since", "Until"},
		module + "internal/sys/sysctl":    {"IsOff"},
		module + "internal/transport/pki": {"ReadSecretFile", "LoadExternal"},
	}
	for _, file := range codeOf(t, "internal/api/verdict") {
		for _, path := range []string{"os", "net", "context", "log/slog", "sync"} {
			if names := selected(t, file, path); len(names) > 0 {
				t.Errorf("%s uses %s of %s: pass a fact instead", file, names[0], path)
			}
		}
		for of, names := range effects {
			for _, name := range selected(t, file, of) {
				if slices.Contains(names, name) {
					t.Errorf("%s uses %s of %s: pass a fact instead", file, name, of)
				}
			}
		}
	}
}
