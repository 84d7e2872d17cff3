package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// keywordPage returns Markdown with every keyword that the loader knows. Each one that has an
// effect links to its section of manual, the text of configuration.md.
func keywordPage(blocks []config.BlockKeywords, manual string) string {
	var page strings.Builder
	page.WriteString("# All keywords\n\nGenerated from the loader's tables. The links lead to values and defaults.\n")
	for _, b := range blocks {
		list := func(label string, keywords []string) {
			var links []string
			for _, k := range keywords {
				links = append(links, fmt.Sprintf("[`%s`](configuration.md#%s)", k, sectionOf(manual, b.Block, k)))
			}
			if len(links) > 0 {
				fmt.Fprintf(&page, "\n%s%s\n", label, strings.Join(links, ", "))
			}
		}
		fmt.Fprintf(&page, "\n## %s\n", b.Block)
		list("", b.Supported)
		list("Only with `vrrp hybrid` or `vrrp only`: ", b.VRRPOnly)
		if len(b.Ignored) > 0 {
			page.WriteString("\n| Accepted without effect | Why |\n| --- | --- |\n")
		}
		for _, reason := range slices.Sorted(maps.Keys(b.Ignored)) {
			fmt.Fprintf(&page, "| `%s` | %s |\n", strings.Join(b.Ignored[reason], "`, `"), reason)
		}
	}
	return page.String()
}

// sectionOf returns the anchor of the section that describes a keyword: that of its block if the
// keyword is named there, else the one named after it, else the first that names it, else "".
func sectionOf(manual, block, keyword string) string {
	if block == "neighbor" || block == "bfd" {
		block = "bgp" // the manual describes these with the block around them
	}
	named := regexp.MustCompile("`" + regexp.QuoteMeta(keyword) + `\b`)
	best := ""
	for _, section := range strings.Split(manual, "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		switch {
		case !named.MatchString(section):
		case strings.HasPrefix(heading, "`"+block):
			return anchor(heading)
		case best == "" || named.MatchString(heading):
			best = anchor(heading)
		}
	}
	return best
}
