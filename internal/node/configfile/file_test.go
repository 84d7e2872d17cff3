package configfile

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// A curious cluster asks for the file whenever it is asked itself.
type curious struct {
	t *testing.T
	f *File
}

func (c curious) LastKnownState() *state.State { return c.State() }

func (c curious) State() *state.State {
	asked := make(chan struct{})
	go func() { c.f.Config(); close(asked) }()
	select {
	case <-asked:
	case <-time.After(10 * time.Second):
		c.t.Error("whoever is asked cannot ask for the file")
	}
	return &state.State{ClusterID: "c"}
}

func (curious) Changed() <-chan struct{} { return nil }

// A memory is a data directory.
type memory struct{ last []byte }

func (*memory) AgreedConfig() (map[string]string, error)  { return nil, nil }
func (*memory) WriteAgreedConfig(map[string]string) error { return nil }

func (m *memory) WriteLastConfig(c any) (err error) {
	m.last, err = json.Marshal(c)
	return err
}

func (m *memory) LastConfig(into any) error {
	if m.last == nil {
		return nil
	}
	return json.Unmarshal(m.last, into)
}

// TestFileLockIsNotHeldDuringCallbacks: the owner's loop has locks of its own while it asks for the file, and
// those who have the file's must not wait for them.
func TestFileLockIsNotHeldDuringCallbacks(t *testing.T) {
	f := Open(Settings{ConfigPath: writeFile(t, "vrrp_instance A {\nvirtual_router_id 1\n}\n")}, slog.New(slog.DiscardHandler))
	f.Keep(&memory{}, true)
	f.Join(curious{t, f})
	if st := f.Status(); len(st.Drift) == 0 {
		t.Errorf("no drift from a cluster without the instance: %+v", st)
	}
}

// TestEditsOnDiskAreDetectedBeforeAReload: what the next start or reload would find is known before.
func TestEditsOnDiskAreDetectedBeforeAReload(t *testing.T) {
	path := writeFile(t, "vrrp_instance A {\nvirtual_router_id 1\n}\n")
	settings := Settings{ConfigPath: path}
	f := Open(settings, slog.New(slog.DiscardHandler))
	for _, tt := range []struct {
		name, text string
		errors     int
		unread     bool
	}{
		{"as it was read", "vrrp_instance A {\nvirtual_router_id 1\n}\n", 0, false},
		{"another priority", "vrrp_instance A {\nvirtual_router_id 1\npriority 90\n}\n", 0, true},
		{"broken twice", "vrrp_instance A {\nvirtual_router_id 1000\npriority 900\n}\n", 2, false},
	} {
		if err := os.WriteFile(path, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := f.OnDisk(settings); got.Errors != tt.errors || got.Unread != tt.unread || got.Path != path || (got.Error == "") != (tt.errors == 0) {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "raftvip.conf")
	write(t, path, text)
	return path
}

// TestBrokenFileStartsWithTheLastGoodConfiguration: a file with an error does not keep a node from voting, nor from owning
// by what it ran with before, with all includes; and the file counts again once it is mended.
func TestBrokenFileStartsWithTheLastGoodConfiguration(t *testing.T) {
	good := "raft {\nnode_id lb7\n}\ninclude parts/*.conf\nvrrp_instance A {\nvirtual_router_id 1\ntrack_script {\nchk\n}\n}\n"
	path := writeFile(t, good)
	parts := filepath.Join(filepath.Dir(path), "parts")
	if err := os.Mkdir(parts, 0o700); err != nil {
		t.Fatal(err)
	}
	part := filepath.Join(parts, "script.conf")
	write(t, part, "vrrp_script chk {\nscript /not/there/yet\n}\n")
	open := func(m *memory) *File {
		f := Open(Settings{ConfigPath: path}, slog.New(slog.DiscardHandler))
		f.Keep(m, true)
		return f
	}
	kept := &memory{}
	if f := open(kept); f.Refused() != "" || f.Fault() != "" || len(f.Config().Scripts) != 1 {
		t.Fatalf("a script that may come: %q, %q", f.Refused(), f.Fault())
	}
	write(t, path, good+"vrrp_instance B {\npriority 999\n}\n")
	if err := os.Remove(part); err != nil {
		t.Fatal(err)
	}
	f := open(kept)
	if f.Fault() != "" || len(f.Config().Instances) != 1 || len(f.Config().Scripts) != 1 || f.Config().Raft.NodeID != "lb7" {
		t.Errorf("not as before: fault %q, %+v", f.Fault(), f.Config())
	}
	if got := f.Refused(); !strings.Contains(got, "last good configuration, of ") || !strings.Contains(got, "priority 999") {
		t.Errorf("told: %q", got)
	}
	any := func(*config.Config) bool { return true }
	if f.ApplyIfFixed(any) {
		t.Error("taken with its errors")
	}
	write(t, path, "vrrp_instance C {\nvirtual_router_id 3\n}\n")
	if !f.ApplyIfFixed(any) || f.Refused() != "" || f.Config().Instances[0].Name != "C" {
		t.Errorf("mended, and not in force: %q", f.Refused())
	}

	write(t, path, good+"vrrp_instance B {\npriority 999\n}\n")
	f = open(&memory{})
	if f.Fault() == "" || len(f.Config().Instances) != 0 || f.Config().Raft.NodeID != "lb7" {
		t.Errorf("without an earlier one: fault %q, %+v", f.Fault(), f.Config())
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
