package outage

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestOnlyTheNodesOwnIntactBacklogIsRead(t *testing.T) {
	dir, err := store.OpenDataDir(filepath.Join(t.TempDir(), "data"))
	testutil.Must(t, err)
	defer dir.Close()
	var logged bytes.Buffer
	open := func(node string) *Log {
		l := new(Log)
		l.Open(dir, node, slog.New(slog.NewTextHandler(&logged, nil)))
		return l
	}
	move, first := state.Move{Group: "g", To: "lb2", At: time.Unix(100, 0)}, open("2")
	first.Add(move)
	testutil.Must(t, first.file.writer.Wait(time.Minute))
	if got, _ := open("2").Last("g"); !sameMove(got, move) {
		t.Errorf("the next daemon has %+v, want %+v", got, move)
	}
	if got, exists := open("3").Last("g"); exists {
		t.Errorf("another node has %+v", got)
	}

	path := filepath.Join(dir.Path(), "history.json")
	text, err := os.ReadFile(path)
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(path, bytes.Replace(text, []byte("lb2"), []byte("lb3"), 1), 0o600))
	if got, exists := open("2").Last("g"); exists || !strings.Contains(logged.String(), path) {
		t.Errorf("a damaged file gives %+v, and the log %q", got, &logged)
	}
}
