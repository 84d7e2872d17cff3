package compat

import (
	"fmt"
	"go/ast"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// vrrpInstance speaks VRRP, because some keywords have an effect only then.
const vrrpInstance = "vrrp_instance I {\nvrrp only\ninterface eth0\nvirtual_router_id 1\nno_virtual_ipaddress\n"

// blocks has, for each kind of block, a file with a place for one statement in that block.
var blocks = map[string]string{
	"top":                "global_defs {\n}\n%s",
	"global_defs":        "global_defs {\n%s\n}\n" + vrrpInstance + "}",
	"vrrp_instance":      vrrpInstance + "%s\n}",
	"vrrp_script":        "vrrp_script s {\n%s\n}",
	"vrrp_sync_group":    "vrrp_sync_group g {\n%s\n}",
	"vrrp_track_process": "vrrp_track_process p {\n%s\n}",
	"track_file":         "track_file f {\n%s\n}",
	"raft":               "raft {\n%s\n}",
	"raft/register":      "raft {\nregister {\n%s\n}\n}",
	"raft/tls":           "raft {\ntls {\n%s\n}\n}",
	"cloud":              "cloud c {\n%s\n}",
	"bgp":                "bgp b {\n%s\n}",
	"bgp/neighbor":       "bgp b {\nneighbor 192.0.2.1 {\n%s\n}\n}",
	"bgp/neighbor/bfd":   "bgp b {\nneighbor 192.0.2.1 {\nbfd {\n%s\n}\n}\n}",
	"probe":              "probe p {\n%s\n}",
}

// What the loader does with a keyword.
const (
	unknown   = "unknown"
	ignored   = "ignored"
	supported = "supported"
)

// diagnose returns the loader's messages about a keyword on a line of its own, with the keyword
// replaced by KEYWORD.
func diagnose(block, keyword string) string {
	before, _, _ := strings.Cut(blocks[block], "%s")
	_, all := config.LoadBytes("x", fmt.Appendf(nil, blocks[block], keyword), config.Options{})
	var messages []string
	for _, d := range all {
		if d.Pos.Line == strings.Count(before, "\n")+1 {
			message := strings.Replace(d.Message, `"`+keyword+`"`, "KEYWORD", 1)
			if rest, ok := strings.CutPrefix(message, keyword+":"); ok {
				message = "KEYWORD:" + rest
			}
			messages = append(messages, message)
		}
	}
	return strings.Join(messages, "\n")
}

// classifier learns from two samples how the loader reports an unknown and an ignored keyword, so
// that the wording of these messages may change.
func classifier(t *testing.T) func(block, keyword string) string {
	start := func(keyword string) string {
		message := regexp.MustCompile(`^.*?KEYWORD(: \w+)?`).FindString(diagnose("global_defs", keyword))
		if len(message) <= len("KEYWORD") {
			t.Fatalf("cannot recognise the message about %s: %q", keyword, diagnose("global_defs", keyword))
		}
		return message
	}
	isUnknown, isIgnored := start("no_such_keyword"), start("enable_dbus")
	return func(block, keyword string) string {
		switch message := diagnose(block, keyword); {
		case strings.Contains(message, isUnknown):
			return unknown
		case strings.Contains(message, isIgnored):
			return ignored
		}
		return supported
	}
}

// TestReleasedKeywordsAreKept requires that no released keyword becomes unknown, and no supported one ignored.
// An entry is "BLOCK KEYWORD CLASS".
func TestReleasedKeywordsAreKept(t *testing.T) {
	classify := classifier(t)
	for block := range blocks {
		if class := classify(block, "no_such_keyword"); class != unknown {
			t.Fatalf("in block %s an invented keyword counts as %s", block, class)
		}
	}
	discover := func() (entries []string) {
		for _, word := range loaderWords(t) {
			for block := range blocks {
				if class := classify(block, word); class != unknown {
					entries = append(entries, block+" "+word+" "+class)
				}
			}
		}
		return entries
	}
	for _, entry := range released(t, "keywords", discover) {
		f := strings.Fields(entry)
		if class := classify(f[0], f[1]); class != f[2] && class != supported {
			t.Errorf("%s in block %s was released as %s and is now %s", f[1], f[0], f[2], class)
		}
	}
}

// loaderWords returns every word in the string literals of package config: the candidates for
// keywords.
func loaderWords(t *testing.T) []string {
	words := map[string]bool{}
	word := regexp.MustCompile(`\b[A-Za-z]\w{1,39}\b`)
	for path, file := range productFiles(t) {
		if filepath.Dir(path) != "internal/config" {
			continue
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok {
				for _, w := range word.FindAllString(literal.Value, -1) {
					// The parser handles include directives before the loader sees any block.
					if !strings.HasPrefix(w, "include") || w == "include_check" {
						words[w] = true
					}
				}
			}
		}
	}
	return slices.Collect(maps.Keys(words))
}
