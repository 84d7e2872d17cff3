package main

import (
	"testing"
)

func TestParseWrk(t *testing.T) {
	const summary = "  1 threads and 1000 connections\n  900 requests in 8.00s, 1.20MB read\n"
	for more, want := range map[string]int{
		"": 0,
		"  Socket errors: connect 1, read 20, write 300, timeout 4000\n  Non-2xx or 3xx responses: 50000\n": 54321,
	} {
		if requests, failed, err := parseWrk(summary + more); requests != 900 || failed != want || err != nil {
			t.Errorf("%q: %d requests, %d errors, %v", more, requests, failed, err)
		}
	}
	if _, _, err := parseWrk("unable to connect"); err == nil {
		t.Error("a run without requests has no error")
	}
}
