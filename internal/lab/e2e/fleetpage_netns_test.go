package e2e

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func (f *fleet) pageFrom(m *netlab.Machine) error {
	if page, err := getPage(dialer{from: f.lab.Client(0), to: documentedVIP, port: web{}.port()}, "/"); page != m.Name {
		return fmt.Errorf("the client got %q, and not the page of %s: %v", page, m.Name, err)
	}
	return nil
}

func (f *fleet) awaitPageFrom(m *netlab.Machine) {
	f.t.Helper()
	began := time.Now()
	f.eventually("a page", func() error { return f.pageFrom(m) })
	f.t.Logf("%s serves after %v", m.Name, time.Since(began))
}

// longestGap requests a page during the steps.
func (f *fleet) longestGap(steps func()) time.Duration {
	f.t.Helper()
	r := get[Requests](f.t)(RequestDuring(f.lab.Client(0), documentedVIP, 50*time.Millisecond, func() error { steps(); return nil }))
	f.t.Logf("requests: %+v", r)
	return r.Gap
}

func (f *fleet) servesThrough(what string, most time.Duration, steps func()) {
	f.t.Helper()
	if gap := f.longestGap(steps); gap > most {
		f.t.Errorf("%s has cost the client %v, want at most %v", what, gap, most)
	}
}
