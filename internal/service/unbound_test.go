package service

import "testing"

func TestLogNamesTheAddressThatCannotBeBound(t *testing.T) {
	for log, want := range map[string]string{
		"[ALERT] (7) : Binding [haproxy.cfg:11] for frontend web: cannot bind socket (Cannot assign requested address) for [192.0.2.10:80].": "192.0.2.10:80",
		"2026/01/02 10:11:12 [emerg] bind() to [2001:db8::10]:80 failed (99: Cannot assign requested address)\nexited\n":                     "2001:db8::10",
		"bind() to 192.0.2.10:80 failed (98: Address already in use)":                                                                        "",
		"connect() to 192.0.2.99:80 failed (99: Cannot assign requested address)":                                                            "",
	} {
		if got := unboundIn(log); got != want {
			t.Errorf("%s: %q, want %q", log, got, want)
		}
	}
}
