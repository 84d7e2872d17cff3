package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestUnexpectedSkipFailsTheRun(t *testing.T) {
	const pass = `{"Action":"pass","Package":"p","Test":"TestA"}`
	ended := func(action, output string) string {
		return `{"Action":"output","Package":"p","Test":"TestB","Output":"` + output + `"}{"Action":"` + action + `","Package":"p","Test":"TestB"}`
	}
	for name, tt := range map[string]struct {
		events, printed string
		fails           bool
	}{
		"pass":           {pass, "1 passed, 0 failed, 0 skipped", false},
		"allowed skip":   {pass + ended("skip", "needs root"), "1 passed, 0 failed, 1 skipped", false},
		"any other skip": {pass + ended("skip", "no man"), "no man", true},
		"failure":        {pass + ended("fail", "needs root"), "needs root", true},
		"panic":          {pass + ended("run", "panic: x") + `{"Action":"fail","Package":"p"}`, "panic: x", true},
		"no test":        {`{"Action":"skip","Package":"p"}`, "0 passed", true},
	} {
		var out strings.Builder
		r := newReport(&out)
		r.allowSkip = regexp.MustCompile("needs root")
		if err := r.read(strings.NewReader(tt.events)); err != nil {
			t.Fatal(err)
		}
		if err := r.finish(); (err != nil) != tt.fails || !strings.Contains(out.String(), tt.printed) {
			t.Errorf("%s: %v\n%s", name, err, &out)
		}
	}
}
