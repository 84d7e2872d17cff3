package server

import (
	"slices"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

// What keeps a node from being preferred is said with that; the rest is said once.
func TestAnnouncerWarnings(t *testing.T) {
	n := api.Node{Name: "lb2", MissingWhy: "can add 0 of 1 addresses (10.0.0.1: preflight check failed: cloud aws: denied)", Announcers: []api.Announcer{
		{Instance: "V", Announcer: "cloud aws", Unready: "denied"},
		{Instance: "W", Announcer: "exec /x", Unready: "no file"},
		{Instance: "X", Announcer: "exec /x", Wanted: true, Here: true},
		{Instance: "Y", Announcer: "exec /x", Wanted: true, Holder: "i-7"},
		{Instance: "Z", Announcer: "bgp tor", Wanted: true, Here: true, Warning: "one of two routers does not answer"},
	}}
	const fix = "; fix the cause, then run raftvip announce check on lb2"
	want := []string{
		"lb2: exec /x is not ready to take over the addresses of W: no file" + fix,
		"lb2: exec /x: the network delivers the addresses of Y to i-7" + fix,
		"lb2: bgp tor: one of two routers does not answer" + fix,
	}
	if got := announcerWarnings(n); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
	var serious []bool
	for _, trouble := range announcerTroubles(n.Name, n.Announcers) {
		serious = append(serious, trouble.Serious)
	}
	if !slices.Equal(serious, []bool{false, false, true, false}) {
		t.Errorf("serious: %v", serious)
	}
}
