package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// The configuration takes the drivers that there are, and no others.
func TestProvidersAreConfigurable(t *testing.T) {
	_, diags := config.LoadBytes("x", []byte("cloud x {\ndriver nonsense\n}"), config.Options{})
	want := "must be one of " + strings.Join(slices.Sorted(maps.Keys(providers)), ", ")
	if !slices.ContainsFunc(diags, func(d config.Diagnostic) bool { return strings.HasSuffix(d.String(), want) }) {
		t.Errorf("%v: want %q", diags, want)
	}
}

func TestCommandLineAndUsageErrors(t *testing.T) {
	for _, tt := range []struct {
		args      []string
		in        string
		code      int
		out, talk string
	}{
		{[]string{"--help"}, "", 0, "started by the raftvip daemon", ""},
		{[]string{"aws"}, "", 2, "", `hint: see "raftvip-cloud --help"`},
		{nil, `{"id": 1, "do": "hello", "settings": {"cloud": {"name": "x", "driver": "nonsense"}}}`, 0, "unknown driver nonsense", ""},
		{nil, "ensure\n", 1, "", "error: read a request"},
	} {
		var out, talk strings.Builder
		if code := run(tt.args, strings.NewReader(tt.in), &out, &talk); code != tt.code || !strings.Contains(out.String(), tt.out) || !strings.Contains(talk.String(), tt.talk) {
			t.Errorf("%q %q: %d, %q, %q", tt.args, tt.in, code, &out, &talk)
		}
	}
}
