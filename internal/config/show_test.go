package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func show(t *testing.T, c *config.Config) string {
	t.Helper()
	var b strings.Builder
	if err := config.Show(&b, c); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestShowNamesTheLineOfEachValue(t *testing.T) {
	c := load(t, "global_defs {\nvrrp_garp_master_repeat 3\n}\nvrrp_instance A {\nvirtual_router_id 1\npriority 90\npriority 91\nvirtual_ipaddress {\n10.0.0.1/24 dev eth0\n}\n}", machine())
	out := strings.Join(strings.Fields(show(t, c)), " ")
	for _, want := range []string{
		"priority 91 # x.conf:7", "advert_int 1 # default", "vrrp_garp_master_repeat 3 # x.conf:2",
		"} garp_master_repeat 3", "10.0.0.1/24 dev eth0 # x.conf:9",
	} {
		want = strings.TrimPrefix(want, "} ")
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
}

// What is shown is a configuration that means the same.
func TestShownConfigurationIsTheSame(t *testing.T) {
	names, _ := filepath.Glob("testdata/*.conf")
	examples, _ := filepath.Glob("../../deploy/examples/*.c*")
	compared := 0
	for _, name := range append(names, examples...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		c, _ := config.LoadBytes("x", text, machine())
		if c == nil || slices.ContainsFunc(c.Instances, func(in *config.Instance) bool { return in.VRRP != nil && in.VRRP.Password != "" }) {
			continue
		}
		compared++
		again, diags := config.LoadBytes("x", []byte(show(t, c)), machine())
		if again == nil {
			t.Errorf("%s: what is shown does not load:\n%s%s", name, list(diags), show(t, c))
			continue
		}
		if plain(reflect.ValueOf(c)) != plain(reflect.ValueOf(again)) {
			t.Errorf("%s: read again it is\n%s\nnot\n%s", name, plain(reflect.ValueOf(again)), plain(reflect.ValueOf(c)))
		}
	}
	if compared < 5 {
		t.Errorf("only %d files were compared", compared)
	}
}

// plain writes a value without places in files and without what was said about it.
func plain(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return "nil"
		}
		return plain(v.Elem())
	case reflect.Slice:
		var parts []string
		for i := range v.Len() {
			parts = append(parts, plain(v.Index(i)))
		}
		return "[" + strings.Join(parts, "; ") + "]"
	case reflect.Struct:
		if s, ok := v.Interface().(fmt.Stringer); ok {
			return s.String()
		}
		var parts []string
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if f.IsExported() && f.Type != reflect.TypeFor[config.Pos]() && !slices.Contains([]string{"Files", "Warnings", "Unknown", "Written", "VirtualServers", "Ignored", "Modifiable", "IdleHooks"}, f.Name) {
				parts = append(parts, f.Name+"="+plain(v.Field(i)))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(v.Interface())
}
