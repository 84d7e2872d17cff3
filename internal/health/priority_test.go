package health

import (
	"maps"
	"testing"

	"github.com/raftvip/raftvip/internal/check"
)

func TestSharedScores(t *testing.T) {
	type file []check.InstanceReport
	passes := func(name string, base int) check.InstanceReport {
		return check.InstanceReport{Name: name, Base: base, Effective: base + 2, Terms: []check.Term{{Weight: 2}}}
	}
	fails := func(name string, base int) check.InstanceReport {
		in := passes(name, base)
		in.Effective, in.Degraded = base, true
		return in
	}
	aWins := map[string]score{"a": {103, 0}, "b": {100, 2}}
	for name, c := range map[string]struct {
		a, b file
		want map[string]score
	}{
		"equal files":                     {file{passes("shop", 101)}, file{fails("shop", 100)}, nil},
		"the longer file passes":          {file{fails("shop", 101)}, file{passes("shop", 100), passes("blog", 100)}, nil},
		"the longer file fails":           {file{passes("shop", 101)}, file{fails("shop", 100), fails("blog", 100)}, aWins},
		"both fail":                       {file{fails("shop", 101)}, file{fails("shop", 100), fails("blog", 100)}, nil},
		"only the further instance fails": {file{passes("shop", 101)}, file{passes("shop", 100), fails("blog", 100)}, nil},
		"each file has a further one":     {file{passes("shop", 101), passes("wiki", 50)}, file{fails("shop", 100), fails("blog", 200)}, aWins},
		"one file has merged them":        {file{passes("all", 101)}, file{fails("shop", 100), fails("blog", 100)}, aWins},
		"one file has renamed both":       {file{passes("a", 100), passes("b", 101)}, file{fails("shop", 101), passes("blog", 101)}, map[string]score{"a": {205, 0}, "b": {204, 2}}},
		"a node without a file":           {nil, file{fails("shop", 100), fails("blog", 100)}, nil},
	} {
		var a, b Seen
		a.Check, b.Check = check.Combine(c.a), check.Combine(c.b)
		if got := sharedScores(map[string]Seen{"a": a, "b": b}); !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
