package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestPrintAnnouncers(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var b strings.Builder
	printAnnouncers(&b, []api.Announcer{
		{Instance: "V", Announcer: "bgp tor", Wanted: true, Here: true, Ensured: at, Took: 0.25, Changed: true, Checked: at, Warning: "one of two routers does not answer"},
		{Instance: "V", Announcer: "cloud aws", Wanted: true, Holder: "i-7", Checked: at, Unready: "denied"},
		{Instance: "W", Announcer: "exec /x", Wanted: true, Error: "failed", Class: "retryable", Checked: at, Unready: "failed"},
		{Instance: "X", Announcer: "exec /x"},
	})
	got := strings.Join(strings.Fields(b.String()), " ")
	for _, want := range []string{
		"V bgp tor yes yes ", ", in 250ms yes V cloud aws yes no: i-7 - no W exec /x yes unknown - no X exec /x no - - not checked yet",
		" bgp tor: one of two routers does not answer cloud aws: not ready: denied exec /x: failed (retryable)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, b.String())
		}
	}
	if strings.Count(got, "failed") != 1 {
		t.Errorf("the same is said twice: %s", b.String())
	}
}
