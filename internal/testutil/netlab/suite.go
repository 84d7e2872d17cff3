package netlab

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
)

const (
	// EnvNetns is set to 1 to run the tests that need root.
	EnvNetns = "RAFTVIP_NETNS"
	// EnvSuites limits those tests to some suites, separated by commas. The default is all suites.
	EnvSuites = "RAFTVIP_SUITES"
)

// A Suite is a set of tests that need the same Debian packages. "make test-SUITE" runs it.
type Suite string

const (
	// Netns needs root, iproute2, nftables, arping and tcpdump.
	Netns Suite = "netns"
	// Interop also needs keepalived, FRR, BIRD, dnsmasq and the servers for registers.
	Interop Suite = "interop"
	// Deploy also needs systemd, Podman, Ansible, Chromium, Prometheus, man and the git history.
	Deploy Suite = "deploy"
)

// admitted has the names of the top-level tests that Require has let run.
var admitted sync.Map

// Require skips the test unless its suite was requested. It fails a requested test that cannot
// run, because a skip would look like success.
//
// The first call in a test decides its suite. A test of Interop or Deploy therefore calls Require
// before it calls a helper that requires Netns.
func Require(t TB, suite Suite) {
	t.Helper()
	top, _, _ := strings.Cut(t.Name(), "/")
	if _, ok := admitted.Load(top); ok {
		return
	}
	if os.Getenv(EnvNetns) != "1" {
		t.Skipf("needs root: make test-%s", suite)
	}
	ok, err := requested(os.Getenv(EnvSuites), suite)
	if err != nil {
		t.Fatalf("%s: %v", EnvSuites, err)
	}
	if !ok {
		t.Skipf("is in another suite: make test-%s", suite)
	}
	if os.Geteuid() != 0 {
		t.Fatalf("%s=1 needs root", EnvNetns)
	}
	admitted.Store(top, true)
}

// requested reports whether a value of EnvSuites includes the suite.
func requested(list string, suite Suite) (bool, error) {
	if list == "" {
		return true, nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains([]Suite{Netns, Interop, Deploy}, Suite(name)) {
			return false, fmt.Errorf("unknown suite %q; must be %s, %s or %s", name, Netns, Interop, Deploy)
		}
	}
	return slices.Contains(names, string(suite)), nil
}
