package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/lab/logpage"
)

func repositoryWith(pageA string) fstest.MapFS {
	return fstest.MapFS{
		"README.md":     {Data: []byte("# Top\n## The `a_b` block, too\n## Twice\n## Twice\n")},
		summary:         {Data: []byte("# Contents\n## Group\n- [A](a.md)\n")},
		"docs/a.md":     {Data: []byte("# A\n\n" + pageA)},
		"docs/flow.svg": {Data: []byte("<svg/>")},
		"deploy/unit":   {},
	}
}

func TestLinksAreRewrittenAndBrokenOnesRefused(t *testing.T) {
	for _, tt := range []struct{ markdown, html, problem string }{
		{markdown: "[x](../README.md#the-a_b-block-too)", html: `href="../index.html#the-a_b-block-too"`},
		{markdown: "[x](../README.md#twice-1)", html: `href="../index.html#twice-1"`},
		{markdown: "[x](#a)", html: `href="../docs/a.html#a"`},
		{markdown: "[x](../deploy/unit)", html: sourceURL + "deploy/unit"},
		{markdown: "[x](https://example.org/b.md)", html: `href="https://example.org/b.md"`},
		{markdown: "![x](flow.svg)", html: `src="flow.svg"`},
		{markdown: "[x](b.md)", problem: "docs/a.md: link to b.md"},
		{markdown: "[x](../README.md#thrice)", problem: "no such heading"},
		{markdown: "![x](gone.svg)", problem: "link to gone.svg"},
		{markdown: "![x](//example.org/x.png)", problem: "must be in the repository"},
	} {
		files, err := build(repositoryWith(tt.markdown), nil)
		if (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: error %v, want %q", tt.markdown, err, tt.problem)
		}
		if got := string(files["docs/a.html"]); !strings.Contains(got, tt.html) {
			t.Errorf("%s: %s is not in\n%s", tt.markdown, tt.html, got)
		}
	}
}

func TestUnlistedPageFailsTheBuild(t *testing.T) {
	repository := repositoryWith("")
	repository["docs/b.md"] = &fstest.MapFile{}
	if _, err := build(repository, nil); err == nil || !strings.Contains(err.Error(), "docs/b.md: not listed") {
		t.Errorf("error %v", err)
	}
}

// TestDocumentationBuildsWithoutBrokenLinks builds the real pages, which checks their links.
func TestDocumentationBuildsWithoutBrokenLinks(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	keywords := keywordPage(config.Reference(), string(manual))
	for _, want := range []string{
		"[`listen`](configuration.md#raft)", "[`listen`](configuration.md#probe-name)",
		"[`vrrp_sync_group`](configuration.md#vrrp_sync_group-name)", "| `bfd_instance` | there is no BFD",
	} {
		if !strings.Contains(keywords, want) {
			t.Errorf("the page of keywords lacks %s", want)
		}
	}
	files, err := build(os.DirFS("../../../.."), map[string]string{"docs/all-keywords.md": keywords, logMessages: logpage.Markdown()})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(files["docs/monitoring.html"]), `href="../docs/log-messages.html">stable IDs`) {
		t.Error("monitoring.html does not link to the list of log messages")
	}
	if len(files["docs/img/flow.svg"]) == 0 {
		t.Error("the picture of README.md is not on the site")
	}
}
