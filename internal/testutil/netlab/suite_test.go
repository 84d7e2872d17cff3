package netlab

import "testing"

func TestSuitesAreSelectedByTheEnvironment(t *testing.T) {
	for _, tt := range []struct {
		list        string
		suite       Suite
		want, fails bool
	}{
		{list: "", suite: Deploy, want: true},
		{list: "netns", suite: Netns, want: true},
		{list: "netns", suite: Interop},
		{list: "netns,interop", suite: Interop, want: true},
		{list: "netns,interpo", suite: Netns, fails: true}, // a typo must not skip a suite
	} {
		if got, err := requested(tt.list, tt.suite); got != tt.want || (err != nil) != tt.fails {
			t.Errorf("requested(%q, %s) = %v, %v", tt.list, tt.suite, got, err)
		}
	}
}
