package reporting_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestHooksRunOnceForEachChangeOfState(t *testing.T) {
	dir := t.TempDir()
	record := filepath.Join(dir, "states")
	script := testutil.WriteFile(t, filepath.Join(dir, "notify"), "#!/bin/sh\necho $3 >>"+record+"\n", 0o700)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(100), daemontest.File(150, "notify "+script, "track_interface {", "backend", "}"))
		for _, up := range []bool{false, true} {
			all[1].Tracked.Set("backend", up)
			time.Sleep(15 * time.Second)
		}
		all[1].Stop()
	})
	got, err := os.ReadFile(record)
	testutil.Must(t, err)
	if want := []string{"BACKUP", "MASTER", "FAULT", "BACKUP", "MASTER", "STOP"}; !slices.Equal(strings.Fields(string(got)), want) {
		t.Errorf("the hook ran for %q, want %q", strings.Fields(string(got)), want)
	}
}

func TestRoutesFollowTheAddress(t *testing.T) {
	const static = "static_routes {\n 203.0.113.0/24 via 192.0.2.254\n}\n"
	routes := []string{"virtual_routes {", "198.51.100.0/24 via 192.0.2.254", "}"}
	index := func(events []string, verb, what string) int {
		return slices.IndexFunc(events, func(e string) bool { return strings.HasPrefix(e, verb) && strings.Contains(e, what) })
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150, routes...), static+daemontest.File(100, routes...))
		all[0].Events()
		if events := all[1].Events(); index(events, "add", "203.0.113.0") < 0 || index(events, "add", "198.51.100.0") >= 0 {
			t.Errorf("the standby did %q, want only the static route", events)
		}
		all[0].Isolate()
		time.Sleep(5 * time.Second)
		if events := all[1].Events(); index(events, "add", "198.51.100.0") < max(index(events, "announce", daemontest.VIP.String()), 0) {
			t.Errorf("the new owner did %q, want the route after the announcement", events)
		}
		if events := all[0].Events(); index(events, "delete", "198.51.100.0") < 0 {
			t.Errorf("the old owner did %q, and keeps its route", events)
		}
	})
}

func TestMetricsAndPageFollowOwnership(t *testing.T) {
	const listen = "raft {\n metrics_listen 127.0.0.1:9355\n}\n"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(listen+daemontest.File(150), listen+daemontest.File(100))
		owns := func(m *daemontest.Machine) bool {
			_, metrics := m.GetPage("/metrics")
			return strings.Contains(metrics, "raftvip_group_owner{group=\"default\"} 1\n")
		}
		if !owns(all[0]) || owns(all[1]) {
			t.Errorf("the metric is 1 on the owner: %t, and on the standby: %t", owns(all[0]), owns(all[1]))
		}
		all[0].Stop()
		time.Sleep(5 * time.Second)
		if !owns(all[1]) {
			t.Error("the metric of the new owner is 0")
		}
		if status, page := all[1].GetPage("/v1/status"); status != http.StatusOK || !strings.Contains(page, daemontest.VIP.String()) {
			t.Errorf("the page has status %d and lacks the address", status)
		}
		if status, body := all[1].GetPage("/healthz"); status != http.StatusOK {
			t.Errorf("/healthz has status %d: %s", status, body)
		}
	})
}
