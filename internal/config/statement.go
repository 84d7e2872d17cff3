package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/display"
)

// statements reads the statements of one block.
func (l *loader) statements(ctx context, nodes []*syntax.Node, known keywords) {
	seen := map[string]Pos{}
	for _, n := range nodes {
		l.seq++
		keyword := n.Keyword()
		i := known.index(keyword)
		if i < 0 {
			l.notRead(ctx, n, known)
			continue
		}
		s := known[i]
		switch {
		case s.block && !n.HasBlock:
			l.errorf(n.Pos, "%s: missing {; a block in braces must follow", keyword)
			continue
		case !s.block && n.HasBlock:
			l.errorf(n.Pos, "%s: takes no block in braces", keyword)
			continue
		}
		if first, ok := seen[keyword]; ok && !s.many {
			if s.block {
				l.errorf(n.Pos, "%s: second block; the first is at %s", keyword, first)
				continue
			}
			l.warnf(n.Pos, "%s: already set at %s; the last one counts", keyword, first)
		} else if !ok {
			seen[keyword] = n.Pos
		}
		l.cfg.Written[l.block+"/"+keyword] = n.Pos
		before := len(l.diags)
		s.read(l, n)
		if s.cosmetic {
			l.excuse(l.since(before))
		}
	}
}

// inner reads a block in a block. name is what Config.Written adds to the outer block's name.
func (l *loader) inner(ctx context, name string, n *syntax.Node, known keywords) {
	outer := l.block
	l.block += " " + name
	l.statements(ctx, n.Block, known)
	l.block = outer
}

// written reports whether the block that is read has the keyword.
func (l *loader) written(keyword string) bool { return l.cfg.isWritten(l.block, keyword) }

func (c *Config) isWritten(block, keyword string) bool {
	_, ok := c.Written[block+"/"+keyword]
	return ok
}

// conflictMarkers are what git leaves around lines that it could not merge.
var conflictMarkers = []string{"<<<<<<<", "|||||||", "=======", ">>>>>>>"}

// notRead reports a statement that has no effect: by the table of keywords
// that keepalived knows, else as unknown. A block is skipped as a whole.
func (l *loader) notRead(ctx context, n *syntax.Node, known keywords) {
	keyword := n.Keyword()
	if slices.Contains(conflictMarkers, keyword) {
		l.errorf(n.Pos, "%s: unresolved merge conflict; must be resolved", keyword)
		return
	}
	if ctx == ctxRoot && keyword == "virtual_server" {
		l.cfg.VirtualServers = append(l.cfg.VirtualServers, n.Pos)
	}
	if reason, ok := noEffect(ctx, keyword); ok {
		switch {
		case keyword == "umask" && l.cfg.Migration != nil:
			l.umask(n)
			return
		case strings.HasSuffix(keyword, "down_timer_adverts") && l.downTimer(n):
			return
		}
		if speaksVRRP := known.has("v3_checksum_as_v2"); speaksVRRP { // global_defs and instances both have it then
			reason = cmp.Or(noEffectWithVRRP[keyword], reason)
		}
		if reason == noBFD && l.warnedBFD {
			return // that diagnostic covers the whole block
		}
		l.warnedBFD = l.warnedBFD || reason == noBFD
		report := l.warnf
		if slices.Contains(harmless, reason) {
			report = l.notef
			if reason != onlyVRRP {
				l.cfg.Ignored = append(l.cfg.Ignored, IgnoredLine{n.Pos, l.block, keyword, texts(n.Args())})
			}
		}
		report(n.Pos, "%s", noEffectMessage(keyword, reason))
		return
	}
	l.cfg.Unknown = append(l.cfg.Unknown, n.Pos)
	what, skipped := "keyword", ""
	if n.HasBlock {
		what, skipped = "block", "; skipped as a whole"
	}
	hint, meant := suggestion(ctx, keyword, known)
	if inIgnoredFamily(ctx, keyword) {
		l.warnf(n.Pos, "%s%s", noEffectMessage(shorten(keyword), "keepalived has no such keyword here"), hint)
		return
	}
	message := fmt.Sprintf("unknown %s %s", what, quoteUnknown(keyword))
	if known.has(meant) && !inert(meant, known) || ctx.own() {
		// The author relies on the effect of the intended keyword.
		l.errorf(n.Pos, "%s%s", message, hint)
		return
	}
	l.warnf(n.Pos, "%s%s%s", message, skipped, hint)
}

// quoteUnknown quotes a word that is not known to be harmless: shortened, printable,
// and without the secret where the blank after auth_pass is missing.
func quoteUnknown(word string) string {
	if strings.HasPrefix(word, "auth_pass") {
		word = "auth_pass"
	}
	return fmt.Sprintf("%q", display.Truncate(word, 40))
}

// suggestion returns "; did you mean ...?" with the keyword meant, or where the keyword
// belongs, or "".
func suggestion(ctx context, keyword string, known keywords) (text, meant string) {
	has := func(k string) bool {
		_, ignored := noEffect(ctx, k)
		return ignored || known.has(k)
	}
	// A keyword of another block is misplaced, not misspelt. keepalived ignores it too.
	home, misplaced := homeOf(ctx, keyword)
	for _, k := range []string{"vrrp_" + keyword, strings.TrimPrefix(keyword, "vrrp_"), strings.ToLower(keyword)} {
		switch {
		case k == keyword || !has(k):
		case misplaced:
			return fmt.Sprintf("; it belongs in %s, and is written %s here", home.where(), k), ""
		default:
			return fmt.Sprintf("; did you mean %s?", k), k
		}
	}
	if misplaced {
		return "; it belongs in " + home.where(), ""
	}
	var candidates []string
	for _, k := range known {
		candidates = append(candidates, k.name)
	}
	for k := range noEffectTable[ctx] {
		candidates = append(candidates, k)
	}
	if best := nearest(keyword, candidates); best != "" {
		return fmt.Sprintf("; did you mean %s?", best), best
	}
	return "", ""
}

// homeOf finds another kind of block that has the keyword. It prefers one where it has an effect.
func homeOf(ctx context, keyword string) (context, bool) {
	for _, other := range contexts {
		if other != ctx && supported(other).has(keyword) {
			return other, true
		}
	}
	for _, other := range contexts {
		if _, ok := noEffectTable[other][keyword]; ok && other != ctx {
			return other, true
		}
	}
	return "", false
}

// nearest returns the candidate that differs least from word, if that is
// little enough to be a spelling mistake.
func nearest(word string, candidates []string) string {
	best, bestDistance := "", min(2, len(word)/3)+1
	for _, c := range candidates {
		if d := distance(word, c); d < bestDistance || d == bestDistance && best != "" && c < best {
			best, bestDistance = c, d
		}
	}
	return best
}

// distance is the number of letters inserted, removed, replaced or swapped
// with their neighbour.
func distance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}
	var before, last []int
	for i := 0; i <= len(a); i++ {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0:
				row[j] = j
			case j == 0:
				row[j] = i
			default:
				cost := 1
				if a[i-1] == b[j-1] {
					cost = 0
				}
				row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
				if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
					row[j] = min(row[j], before[j-2]+1)
				}
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}

// anyKnown reports whether a file has something at the top that raftvip or keepalived
// knows. Another program's file, or one that was cut off, must not pass for a
// configuration without addresses.
func anyKnown(nodes []*syntax.Node, known keywords) bool {
	return slices.ContainsFunc(nodes, func(n *syntax.Node) bool {
		_, ok := noEffect(ctxRoot, n.Keyword())
		return ok || known.has(n.Keyword())
	})
}
