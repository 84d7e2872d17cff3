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

var update = flag.Bool("update", false, "give new messages their IDs, and update the levels")

func idAt(line int) string { return fmt.Sprintf("RV%04d", line+1) }

// TestCatalog: the source and messages.txt have the same messages and levels.
func TestCatalog(t *testing.T) {
	used, entries := scan(t), Messages()
	fresh := maps.Clone(used)
	for i, e := range entries {
		if e.ID != idAt(i) {
			t.Fatalf("messages.txt:%d has %s: lines are never removed or reordered", i+1, e.ID)
		}
		if _, ok := fresh[e.Text]; !ok && e.Text != "" {
			t.Errorf("nothing logs %s %q: put the new wording into messages.txt, or leave the ID alone on its line", e.ID, e.Text)
		}
		delete(fresh, e.Text)
	}
	byPackage := func(a, b string) int {
		return cmp.Or(slices.Compare(used[a].packages, used[b].packages), cmp.Compare(a, b))
	}
	for _, text := range slices.SortedFunc(maps.Keys(fresh), byPackage) {
		if !*update {
			t.Errorf("%q has no ID: go generate ./internal/monitor/logid", text)
		}
		entries = append(entries, Message{ID: idAt(len(entries)), Text: text})
	}
	if t.Failed() {
		return
	}

	list := ""
	for _, e := range entries {
		list += strings.TrimSpace(e.ID+" "+strings.Join(used[e.Text].levels, ",")+" "+e.Text) + "\n"
	}
	if *update {
		if err := os.WriteFile("messages.txt", []byte(list), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if list != messages {
		t.Error("the levels in messages.txt are out of date: go generate ./internal/monitor/logid")
	}
}

// No pattern takes the messages of another line.
func TestEachMessageGetsItsID(t *testing.T) {
	var out strings.Builder
	log := slog.New(Handler(slog.NewTextHandler(&out, nil))).With("node", "lb1")
	for _, e := range Messages() {
		out.Reset()
		log.Info(strings.ReplaceAll(e.Text, wildcard, "some thing"))
		if e.Text != "" && !strings.HasSuffix(out.String(), " node=lb1 msg_id="+e.ID+"\n") {
			t.Errorf("want %s: %s", e.ID, &out)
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
