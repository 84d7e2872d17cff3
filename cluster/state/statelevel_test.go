package state

import (
	"errors"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite testdata")

func refusedBy(t *testing.T, err error, code string) *Refusal {
	t.Helper()
	r, ok := errors.AsType[*Refusal](err)
	if !ok || r.Code != code {
		t.Fatalf("got error %v, want a refusal with code %s", err, code)
	}
	return r
}

// fieldsOf lists the fields of a type and of what is in it.
func fieldsOf(t reflect.Type, into map[string]bool) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		fieldsOf(t.Elem(), into)
	case reflect.Struct:
		if t.PkgPath() != reflect.TypeFor[State]().PkgPath() {
			return
		}
		for i := range t.NumField() {
			f := t.Field(i)
			key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			name := t.Name() + "." + key
			if !f.IsExported() || into[name] {
				continue
			}
			into[name] = true
			fieldsOf(f.Type, into)
		}
	}
}

// The listed fields are those that every supported release knows.
func TestNewFieldsHaveAFeatureLevel(t *testing.T) {
	fields := make(map[string]bool)
	fieldsOf(reflect.TypeFor[Command](), fields)
	fieldsOf(reflect.TypeFor[State](), fields)
	path := filepath.Join("testdata", "fields.txt")
	have := strings.Join(slices.Sorted(maps.Keys(fields)), "\n") + "\n"
	if *update {
		if err := os.WriteFile(path, []byte(have), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Fields(string(want))
	for name := range fields {
		if !slices.Contains(known, name) {
			t.Errorf("%s is new: a member at level %d would halt on it", name, BaseLevel)
		}
	}
	for _, name := range known {
		if !fields[name] {
			t.Errorf("%s is gone: older logs and snapshots have it, and would not be understood", name)
		}
	}
}

func founded(level int) *State {
	s, err := New().Apply(Command{At: time.Now(), Found: &BootstrapCommand{
		ClusterID: "c", Node: NodeRecord{ID: "lb1-00000001", Name: "lb1", Address: "192.0.2.1:7946"}, Heartbeat: time.Second, Level: level,
	}}, 1)
	if err != nil {
		panic(err)
	}
	return s
}

func TestEntryCarriesTheLevelOfItsCluster(t *testing.T) {
	for name, tt := range map[string]struct {
		c    Command
		want int
	}{
		"a change":  {Command{Settle: &struct{}{}}, 6},
		"a raise":   {Command{Raise: &RaiseCommand{Level: BaseLevel}}, BaseLevel},
		"bootstrap": {Command{Found: &BootstrapCommand{Level: FeatureLevel}}, FeatureLevel},
	} {
		b, err := EncodeCommand(tt.c, 6)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodeCommand(b, 1); err != nil || got.Level != tt.want {
			t.Errorf("%s: level %d, want %d: %v", name, got.Level, tt.want, err)
		}
	}
}
