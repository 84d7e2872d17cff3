package logid

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "give new messages their IDs, and write the table in the docs")

const (
	docs      = "../../../docs/log-messages.md"
	tableHead = "| ID | Level | Message |\n| --- | --- | --- |\n"
)

func idAt(line int) string { return fmt.Sprintf("RV%04d", line+1) }

// TestCatalog: the source, messages.txt and the docs have the same messages.
func TestCatalog(t *testing.T) {
	used, entries := scan(t), parse(messages)
	fresh := maps.Clone(used)
	for i, e := range entries {
		if e.id != idAt(i) {
			t.Fatalf("messages.txt:%d has %s: lines are never removed or reordered", i+1, e.id)
		}
		if _, ok := fresh[e.text]; !ok && e.text != "" {
			t.Errorf("nothing logs %s %q: put the new wording into messages.txt, or leave the ID alone on its line", e.id, e.text)
		}
		delete(fresh, e.text)
	}
	byPackage := func(a, b string) int {
		return cmp.Or(slices.Compare(used[a].packages, used[b].packages), cmp.Compare(a, b))
	}
	for _, text := range slices.SortedFunc(maps.Keys(fresh), byPackage) {
		if !*update {
			t.Errorf("%q has no ID: go generate ./internal/monitor/logid", text)
		}
		entries = append(entries, entry{idAt(len(entries)), text})
	}
	if t.Failed() {
		return
	}

	page, err := os.ReadFile(docs)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(page), tableHead)
	list, want := "", intro+tableHead
	for _, e := range entries {
		list += strings.TrimSpace(e.id+" "+e.text) + "\n"
		if u, ok := used[e.text]; ok {
			want += fmt.Sprintf("| %s | %s | `%s` |\n", e.id, strings.Join(u.levels, ", "), e.text)
		}
	}
	if *update {
		if err := cmp.Or(os.WriteFile("messages.txt", []byte(list), 0o644), os.WriteFile(docs, []byte(want), 0o644)); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Error("docs/log-messages.md is out of date: go generate ./internal/monitor/logid")
	}
}

// No pattern takes the messages of another line.
func TestEachMessageGetsItsID(t *testing.T) {
	var out strings.Builder
	log := slog.New(Handler(slog.NewTextHandler(&out, nil))).With("node", "lb1")
	for _, e := range parse(messages) {
		out.Reset()
		log.Info(strings.ReplaceAll(e.text, wildcard, "some thing"))
		if e.text != "" && !strings.HasSuffix(out.String(), " node=lb1 msg_id="+e.id+"\n") {
			t.Errorf("want %s: %s", e.id, &out)
		}
	}
}

func TestMessageMatchesItsPattern(t *testing.T) {
	for message, want := range map[string]bool{
		"a(x) is y up": true, "a() is  up": true, "a(x) is up": false, "ba(x) is y up": false, "a(x) is y up!": false, "a(x) y up": false,
	} {
		if got := matches("a(*) is * up", message); got != want {
			t.Errorf("%q: %v", message, got)
		}
	}
}
