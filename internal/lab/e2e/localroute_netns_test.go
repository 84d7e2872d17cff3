package e2e

import (
	"strings"
	"testing"
)

// The guard cannot silence a standby's local route, so doctor fails with the command that removes it.
func TestDoctorFindsLocalRoute(t *testing.T) {
	c := newFormed(t, setup{nodes: 2, unjudged: true})
	standby := c.Others(owner(t, c, nil))[0]
	exec1(t, standby.Host, "ip", "route", "add", "local", "10.99.0.100/30", "dev", "lo")
	const fix = "ip route del local 10.99.0.100/30"
	r := get[Result](t)(standby.Run(t.Context(), "doctor"))
	if r.Code == 0 || strings.Count(r.Stdout, "a route of type local covers 10.99.0.100") != 1 || !strings.Contains(r.Stdout, fix) {
		t.Errorf("doctor: %v", r)
	}
	exec1(t, standby.Host, strings.Fields(fix)...)
}
