package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// begins waits until a command has an exit code and its output starts with a text.
func begins(t *testing.T, n *Node, code int, text string, args ...string) (r Result) {
	t.Helper()
	netlab.MustWait(t, time.Minute, text, func() (err error) {
		if r, err = n.Run(t.Context(), args...); err == nil && (r.Code != code || !strings.HasPrefix(r.Stdout, text)) {
			err = fmt.Errorf("%v", r)
		}
		return err
	})
	return r
}

// TestDeadServiceIsDegraded: a weighted check that fails on all nodes moves nothing, and every
// view says so first.
func TestDeadServiceIsDegraded(t *testing.T) {
	c := newObserved(t, setup{}, "")
	standby := c.Nodes[1]
	begins(t, standby, 0, "RAFTVIP OK - healthy: lb1 serves", "status", "--check")
	for _, n := range c.Nodes {
		get[string](t)(n.WriteFile("down", ""))
	}
	const line = "degraded: lb1 has 10.99.0.100 and 192.0.2.10, but clients may be unserved: script chk_haproxy fails on the owner lb1\n"
	begins(t, standby, 1, "RAFTVIP WARNING - "+line, "status", "--check")
	begins(t, standby, 0, line, "status")
	if r := begins(t, standby, 0, line, "doctor"); !strings.Contains(r.Stdout, "warn    health") {
		t.Errorf("doctor has no warning: %v", r)
	}
	metrics := get[string](t)(httpGet(c.Lab.Client(0), listenerOf(standby)+"/metrics", http.StatusOK))
	if want := `raftvip_health{state="degraded"} 1`; !strings.Contains(metrics, want) {
		t.Errorf("no %s in\n%s", want, metrics)
	}
}
