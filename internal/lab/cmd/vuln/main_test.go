package main

import (
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	const (
		scan     = `{"config": {"protocol_version": "v1.0.0"}} {"progress": {"message": "Checking"}} {"osv": {"id": "GO-0000-0001", "summary": "A crash"}}`
		goBGP    = `{"finding": {"osv": "GO-2026-4736", "trace": [{"module": "github.com/osrg/gobgp/v4", "version": "v4.12.0", "function": "recvMessageloop"}]}}`
		imported = `{"finding": {"osv": "GO-0000-0001", "fixed_version": "v1.26.9", "trace": [{"module": "stdlib", "version": "v1.26.8", "package": "net"}]}}`
		called   = `{"finding": {"osv": "GO-0000-0001", "fixed_version": "v1.26.9", "trace": [{"module": "stdlib", "version": "v1.26.8", "function": "Dial"}]}}`
	)
	for name, tt := range map[string]struct {
		scan, prints string
		passes       bool
	}{
		"no finding":             {scan, "no vulnerable code", true},
		"an accepted finding":    {scan + goBGP, "GO-2026-4736 is accepted: the entry names no fixed version", true},
		"code that is not used":  {scan + imported, "no vulnerable code", true},
		"a further finding":      {scan + goBGP + imported + called, "GO-0000-0001 in stdlib v1.26.8: A crash; fixed in v1.26.9", false},
		"no output":              {"", "", false},
		"output that is cut off": {scan + called[:40], "", false},
	} {
		var out strings.Builder
		if err := judge(strings.NewReader(tt.scan), &out); (err == nil) != tt.passes || !strings.Contains(out.String(), tt.prints) {
			t.Errorf("%s: judge printed %q and returned %v; want %q, and success: %v", name, &out, err, tt.prints, tt.passes)
		}
	}
}
