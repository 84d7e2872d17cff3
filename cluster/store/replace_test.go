package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

// replaced is a directory whose content is prepared to be that of node lb2.
func replaced(t *testing.T) (dir, before string) {
	t.Helper()
	dir = t.TempDir()
	d, err := OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	create := func(d *DataDir, name string) error {
		secret := pki.NewSecret()
		return d.Create(Identity{ClusterID: secret.ClusterID(), NodeID: NewNodeID(name), Name: name}, secret, Cache{}, nil)
	}
	if err := errors.Join(create(d, "lb1"), os.MkdirAll(d.GroupDir("default"), 0o700), d.WriteAgreedConfig(map[string]string{"a": "b"})); err != nil {
		t.Fatal(err)
	}
	if before, err = d.Replace(func(next *DataDir) error { return create(next, "lb2") }); err != nil {
		t.Fatal(err)
	}
	if id, err := d.Identity(); err != nil || id.Name != "lb1" {
		t.Fatalf("before it is opened again: %+v, %v", id, err)
	}
	return dir, before
}

func isReplaced(t *testing.T, dir, before string) {
	t.Helper()
	d, err := OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	id, err := d.Identity()
	if _, noSecret := d.Secret(); err != nil || noSecret != nil || id.Name != "lb2" {
		t.Errorf("it is that of %+v, %v", id, err)
	}
	old := &DataDir{path: before}
	if id, err := old.Identity(); err != nil || id.Name != "lb1" {
		t.Errorf("before it was that of %+v, %v", id, err)
	}
	if _, err := os.Stat(old.GroupDir("default")); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(d.GroupDir("default")); err == nil {
		t.Error("the old log is in the new place")
	}
	if base, err := d.AgreedConfig(); err != nil || base["a"] != "b" {
		t.Errorf("what belongs to the machine: %v, %v", base, err)
	}
	for _, pattern := range []string{"next-*", "coming-*"} {
		if left, _ := filepath.Glob(filepath.Join(dir, pattern)); len(left) > 0 {
			t.Errorf("left over: %v", left)
		}
	}
}

func TestReplacedDataDirectorySurvivesReopening(t *testing.T) {
	dir, before := replaced(t)
	isReplaced(t, dir, before)
	isReplaced(t, dir, before) // and stays
}

// A machine may lose its power after any step.
func TestReplaceSurvivesPowerLossAfterAnyStep(t *testing.T) {
	for stop := 0; ; stop++ {
		dir, before := replaced(t)
		next := filepath.Join(dir, nextPrefix+filepath.Base(before)[len(beforePrefix):])
		coming := filepath.Join(dir, comingPrefix+filepath.Base(before)[len(beforePrefix):])
		steps := [][2]string{}
		for _, name := range ofNode {
			if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
				steps = append(steps, [2]string{filepath.Join(dir, name), filepath.Join(before, name)})
			}
		}
		steps = append(steps, [2]string{next, coming})
		for _, name := range ofNode {
			if _, err := os.Stat(filepath.Join(next, name)); err == nil {
				steps = append(steps, [2]string{filepath.Join(coming, name), filepath.Join(dir, name)})
			}
		}
		if stop > len(steps) {
			return
		}
		if err := os.MkdirAll(before, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, s := range steps[:stop] {
			if err := os.Rename(s[0], s[1]); err != nil {
				t.Fatal(err)
			}
		}
		isReplaced(t, dir, before)
	}
}

func TestReplaceThatFailsChangesNothing(t *testing.T) {
	dir := t.TempDir()
	d, err := OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	full := errors.New("no space left")
	if _, err := d.Replace(func(next *DataDir) error {
		return errors.Join(next.WriteCache(Cache{}), full)
	}); !errors.Is(err, full) {
		t.Errorf("got %v", err)
	}
	entries, err := os.ReadDir(dir)
	if names := slices.Collect(func(yield func(string) bool) {
		for _, e := range entries {
			if !yield(e.Name()) {
				return
			}
		}
	}); err != nil || !slices.Equal(names, []string{lockFile}) {
		t.Errorf("it has %v, %v", names, err)
	}
}
