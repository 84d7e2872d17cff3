package check

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
)

var update = flag.Bool("update", false, "rewrite the files named want")

// TestCorpusGivesTheExpectedPriorities loads the files of whole clusters, in the styles in which programs and people write
// them, and compares with the file "want" beside them what is said of them, the priority of each
// node, and who owns: while all is well, and when a check fails on the owner.
func TestCorpusGivesTheExpectedPriorities(t *testing.T) {
	styles, err := filepath.Glob("../config/testdata/corpus/*")
	if err != nil || len(styles) < 9 {
		t.Fatalf("test data is missing: %v %v", styles, err)
	}
	for _, dir := range styles {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			names, err := filepath.Glob(dir + "/*.conf")
			if err != nil {
				t.Fatal(err)
			}
			var said strings.Builder
			var nodes []config.NodeFile
			for _, name := range names {
				node := strings.TrimSuffix(filepath.Base(name), ".conf")
				cfg, diags := config.Load(name, config.Options{HostName: node})
				for _, d := range diags {
					fmt.Fprintln(&said, strings.ReplaceAll(d.String(), dir+"/", ""))
				}
				if cfg == nil {
					t.Fatalf("it does not load:\n%s", &said)
				}
				nodes = append(nodes, config.NodeFile{Name: node, Config: cfg})
			}
			for i, in := range nodes[0].Config.Instances {
				fmt.Fprintf(&said, "\n%s\n%s", in.Name, elections(nodes, i))
			}
			want := filepath.Join(dir, "want")
			if *update {
				if err := os.WriteFile(want, []byte(said.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if text, err := os.ReadFile(want); err != nil || string(text) != said.String() {
				t.Errorf("%v; got\n%s\nwant\n%s", err, &said, text)
			}
		})
	}
}

// elections are those of the instance with an index: without a failure, then with each of the
// checks failing on the owner.
func elections(nodes []config.NodeFile, index int) string {
	var b strings.Builder
	owner := elect(&b, "all is well", nodes, index, "", "")
	for _, n := range nodes {
		if n.Name != owner {
			continue
		}
		for _, term := range reportWithout(n.Config.Instances[index], "").Terms {
			elect(&b, fmt.Sprintf("%s %s fails on %s", term.Kind, term.Name, owner), nodes, index, owner, term.Name)
		}
	}
	return b.String()
}

// elect writes down the priorities and the owner while one check fails on one node, and returns a
// node that may own.
func elect(b *strings.Builder, what string, nodes []config.NodeFile, index int, at, failing string) string {
	fmt.Fprintf(b, "\t%s:", what)
	var candidates []policy.Node
	for _, n := range nodes {
		on := ""
		if n.Name == at {
			on = failing
		}
		r := reportWithout(n.Config.Instances[index], on)
		if len(r.Faults) > 0 {
			fmt.Fprintf(b, " %s in fault,", n.Name)
		} else {
			fmt.Fprintf(b, " %s %d,", n.Name, r.Effective)
		}
		candidates = append(candidates, policy.Node{ID: n.Name, Self: true, Ready: r.Ready, Faults: r.Faults, Priority: r.Effective})
	}
	// Among equals whoever has it keeps it.
	var owners []string
	for _, c := range candidates {
		if best := policy.Rank(candidates, c.ID)[0]; best == c.ID {
			owners = append(owners, best)
		}
	}
	fmt.Fprintf(b, " owner %s\n", strings.Join(owners, " or "))
	return owners[0]
}

// reportWithout is the report of an instance on a node where all is well but one tracker.
func reportWithout(in *config.Instance, failing string) InstanceReport {
	scripts, trackers, ifs := map[string]status{}, map[tracker]status{}, links{}
	for _, s := range in.TrackScripts {
		scripts[s.Name] = status{known: true, ok: s.Name != failing}
	}
	for _, p := range in.TrackProcesses {
		trackers[tracker{KindProcess, p.Name}] = status{known: true, ok: p.Name != failing}
	}
	for _, i := range append(in.TrackInterfaces, config.TrackRef{Name: in.Interface}) {
		ifs[i.Name] = linkStatus{up: i.Name != failing}
	}
	return evaluate(in, scripts, trackers, ifs)
}
