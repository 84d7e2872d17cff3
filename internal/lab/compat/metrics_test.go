package compat

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/monitor/metrics"
)

// busyNode returns a source for which every metric has a series.
func busyNode(t *testing.T) metrics.Source {
	var status api.Status
	if err := json.Unmarshal(read(t, "testdata/status.json"), &status); err != nil {
		t.Fatal(err)
	}
	timings := metrics.NewTimings()
	timings.RoundTrip("lb2-id", time.Millisecond)
	timings.CheckRan("chk", true, time.Millisecond)
	instance := &config.Instance{Name: "web", Addresses: []config.Address{
		{Prefix: netip.MustParsePrefix("192.0.2.10/24")},
		{Prefix: netip.MustParsePrefix("192.0.2.11/24"), Excluded: true},
	}}
	return metrics.Source{
		Status: func() api.Status { return status },
		History: func() []api.Move {
			return []api.Move{{Group: "default", Seq: 1, At: time.Now(), From: "lb2", To: "lb1", Gap: 0.3}}
		},
		Instances: func(api.Status) []metrics.Instance {
			return []metrics.Instance{{File: instance, VRRP: &api.VirtualRouter{}}}
		},
		Timings: timings,
	}
}

// TestReleasedMetricsAreKept checks the name, type and labels of each metric in a real scrape.
func TestReleasedMetricsAreKept(t *testing.T) {
	scrape := httptest.NewRecorder()
	metrics.Handler(busyNode(t)).ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	label := regexp.MustCompile(`[{,](\w+)="`)
	var entries []string
	family := ""
	for _, line := range lines(scrape.Body.Bytes()) {
		if nameAndType, ok := strings.CutPrefix(line, "# TYPE "); ok {
			family = nameAndType
		}
		if strings.HasPrefix(line, "raftvip_") || strings.HasPrefix(line, "keepalived_") {
			entries = append(entries, family)
			for _, m := range label.FindAllStringSubmatch(line, -1) {
				entries = append(entries, family+" "+m[1])
			}
		}
	}
	requireReleased(t, "metrics", entries)
}
