package config_test

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A row of testdata/keywords/table is one thing that keepalived has.
type row struct {
	line                        int
	block, class, test, example string
}

// keyword is that of the last line of the example; the lines before are what it needs.
func (r row) keyword() string {
	last := regexp.MustCompile(`^(.*\} ;|[^{]* ;)? *`).ReplaceAllString(r.example, "")
	return strings.Fields(last)[0]
}

// table reads all rows.
func table(t *testing.T) (rows []row) {
	t.Helper()
	text, err := os.ReadFile("testdata/keywords/table")
	if err != nil {
		t.Fatal(err)
	}
	block := ""
	for i, line := range strings.Split(string(text), "\n") {
		switch fields := strings.Fields(line); {
		case len(fields) == 0 || fields[0] == "#":
		case strings.HasPrefix(line, "["):
			block = strings.Trim(line, "[]")
		case len(fields) < 3:
			t.Fatalf("table:%d: must be a class, a test and an example", i+1)
		default:
			_, example, _ := strings.Cut(line, fields[1])
			rows = append(rows, row{i + 1, block, fields[0], fields[1], strings.TrimSpace(example)})
		}
	}
	return rows
}

// TestKeywordTableIsComplete: the table has each keyword that the loader knows, and each row names a
// class and a test that exists.
func TestKeywordTableIsComplete(t *testing.T) {
	testutil.Long(t)
	there := map[string]bool{}
	for _, r := range table(t) {
		there[r.block+"/"+r.keyword()] = true
		if !slices.Contains([]string{"must", "should", "rare", "n/a"}, r.class) {
			t.Errorf("table:%d: class %s; must be must, should, rare or n/a", r.line, r.class)
		}
		if !testExists(t, r.test) {
			t.Errorf("table:%d: there is no test %s", r.line, r.test)
		}
	}
	for block, keywords := range config.Keywords() {
		for _, k := range keywords {
			if !there[block+"/"+k] {
				t.Errorf("%s of %s has no row in testdata/keywords/table", k, block)
			}
		}
	}
}

// testExists tells whether a package has a test: "internal/config.TestKeywordTableIsComplete".
func testExists(t *testing.T, name string) bool {
	t.Helper()
	dir, test := path.Split(name)
	pkg, test, _ := strings.Cut(test, ".")
	files, err := filepath.Glob(filepath.Join("..", "..", dir, pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	function := regexp.MustCompile(`(?m)^func ` + regexp.QuoteMeta(test) + `\(t \*testing\.T\)`)
	return strings.HasPrefix(test, "Test") && slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && function.Match(text)
	})
}

// scaffold is the file that an example is put into, where its block is named in brackets.
const scaffold = `
global_defs {
	notification_email { ops@example.com }
	smtp_server 127.0.0.1
	[global_defs]
}
vrrp_script s {
	script /usr/bin/pgrep
	[vrrp_script]
}
track_file f {
	file /run/f
	[track_file]
}
vrrp_track_process p {
	process haproxy
	[vrrp_track_process]
}
vrrp_instance I {
	MODE
	interface eth0
	virtual_router_id 9
	priority 100
	virtual_ipaddress { 10.0.0.7 }
	track_script { s }
	track_file { f }
	track_process { p }
	[vrrp_instance]
}
vrrp_instance J {
	interface eth0
	virtual_router_id 10
	no_virtual_ipaddress
	virtual_ipaddress {
		[virtual_ipaddress]
	}
}
vrrp_sync_group G {
	group { J }
	sync_group_tracking_weight
	[vrrp_sync_group]
}
raft {
	ownership together
}
[top level]
`

// within is the scaffold with an example in its block, in the place of the line of the same
// keyword if there is one.
func within(r row, mode string) []byte {
	var out []string
	for _, line := range strings.Split(strings.Replace(scaffold, "MODE", mode, 1), "\n") {
		switch name := strings.TrimSpace(line); {
		case name == "["+r.block+"]" && r.example != "":
			for i := len(out) - 1; i >= 0 && !strings.HasSuffix(out[i], "{"); i-- {
				if strings.Fields(out[i] + " -")[0] == r.keyword() {
					out = slices.Delete(out, i, i+1)
				}
			}
			out = append(out, strings.ReplaceAll(r.example, " ; ", "\n"))
		case !strings.HasPrefix(name, "["):
			out = append(out, line)
		}
	}
	return []byte(strings.Join(out, "\n"))
}

var place = regexp.MustCompile(`(?m)^x:\d+: | +# (default|x:\d+)( .*|;.*)?$|x:\d+`)

// understood is what the loader says of a file, and the settings that it makes of it, without the
// places of either.
func understood(t *testing.T, text []byte) []string {
	t.Helper()
	cfg, diags := config.LoadBytes("x", text, machine())
	var shown strings.Builder
	if cfg != nil {
		if err := config.Show(&shown, cfg); err != nil {
			t.Fatal(err)
		}
	}
	return strings.Split(place.ReplaceAllString(list(diags)+shown.String(), ""), "\n")
}

// adds is what an example adds to what is understood without it.
func adds(t *testing.T, r row, mode string) (lines []string) {
	t.Helper()
	without := understood(t, within(row{}, mode))
	for _, line := range understood(t, within(r, mode)) {
		if i := slices.Index(without, line); i >= 0 {
			without = slices.Delete(without, i, i+1)
		} else {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return slices.Compact(lines) // what is so in both instances
}

// TestKeywordExamplesMatchGoldenFile compares what each example of the table does with testdata/keywords/want. With VRRP it
// may be something else.
func TestKeywordExamplesMatchGoldenFile(t *testing.T) {
	var b strings.Builder
	block := ""
	for _, r := range table(t) {
		if !strings.Contains(scaffold, "["+r.block+"]") {
			continue // no keywords
		}
		if r.block != block {
			block = r.block
			fmt.Fprintf(&b, "[%s]\n", block)
		}
		fmt.Fprintln(&b, r.example)
		plain, spoken := adds(t, r, ""), adds(t, r, "vrrp hybrid")
		for _, line := range plain {
			fmt.Fprintf(&b, "\t%s\n", line)
		}
		if !slices.Equal(plain, spoken) {
			for _, line := range spoken {
				fmt.Fprintf(&b, "\tvrrp: %s\n", line)
			}
		}
	}
	golden(t, "testdata/keywords/want", b.String())
}
