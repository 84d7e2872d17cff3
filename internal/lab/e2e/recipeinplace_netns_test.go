//go:build nightly

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRecipeRestartWithoutAMove follows that section of docs/upgrading.md under a download that outlasts any draining.
// hook_wait makes a site need those steps. The other sites only upgrade.
func TestRecipeRestartWithoutAMove(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	const hooks = `vrrp_instance default {
    notify "/bin/sh -c 'echo $3 >>/run/states' sh" root
}
`
	for name, tc := range map[string]struct {
		members         int
		inCloud, byHand bool
	}{
		"pair": {2, false, true}, "three nodes": {3, false, true}, "cloud": {2, true, true},
		"three nodes by default": {3, false, false}, "cloud by default": {2, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var d day
			r, address := haproxyRecipe(), "192.0.2.10/24"
			r.client, r.members, r.lab.Nodes = newStreamClient, tc.members, tc.members
			if tc.inCloud {
				r.network, address = d.connectToCloud, "192.0.2.10 --cloud aws"
			}
			r.setUp = func(s *site) {
				g := s.guide(r.page).upTo("## Add the address")
				g.on["both"] = s.pair
				g.rest()
				for _, m := range s.pair {
					if tc.inCloud {
						must(t, d.cloud.Equip(m, binary(t)))
					}
					s.run(m, "cat >>"+ownFile+" <<'END'\n"+hooks+"END")
					if tc.inCloud { // Equip has replaced the package's file
						s.run(m, `printf 'raft {\n}\n' >>`+ownFile)
					}
					if tc.byHand {
						s.run(m, "sed -i '/^raft {/a hook_wait 1' "+ownFile)
					}
				}
				s.found(s.pair, "--service haproxy --vip "+address)
			}
			d.site = newSite(t, r, byRaftvip)
			if owner := d.pair[0]; tc.byHand { // the founder owns
				d.upgradeInPlace(owner)
			} else {
				d.upgradeUnnoticed(owner)
			}
		})
	}
}

func (d *day) upgradeUnnoticed(owner *netlab.Machine) {
	moves := func() int {
		if d.cloud == nil {
			return 0
		}
		return d.cloud.Moves()
	}
	d.runAll(": >/run/states")
	finish, before := d.client.hold(), moves()
	d.run(owner, "dpkg --install /tmp/raftvip.deb")
	d.wantRestart(owner, wasContinued)
	time.Sleep(2 * operatorsPause)
	d.awaitWhole()
	if err := finish(); err != nil || moves() != before {
		d.t.Errorf("the provider has moved the address %d times, and the download's error is %v", moves()-before, err)
	}
	d.runAll("! grep . /run/states")
}

func (s *site) upgradeInPlace(owner *netlab.Machine) {
	standbys := slices.DeleteFunc(slices.Clone(s.pair), func(m *netlab.Machine) bool { return m == owner })
	s.runAll(": >/run/states")
	finish := s.client.hold()
	for _, m := range standbys {
		s.run(owner, "raftvip drain "+m.Name)
	}
	s.run(owner, "dpkg --install /tmp/raftvip.deb")
	s.prints(owner, "raftvip status", owner.Name+" serves")
	for _, m := range standbys {
		s.run(owner, "raftvip undrain "+m.Name)
	}
	s.awaitWhole()
	if err := finish(); err != nil {
		s.t.Errorf("the download has not outlasted the upgrade: %v", err)
	}
	s.prints(owner, "xargs </run/states", "MASTER")
	for _, m := range standbys {
		s.run(m, "! grep MASTER /run/states")
	}
}

// A streamClient holds one download that has no end.
type streamClient struct{ webClient }

func newStreamClient(s *site) appClient {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "backend") })
	mux.HandleFunc("/stream", func(w http.ResponseWriter, _ *http.Request) {
		for ; ; time.Sleep(downloadPause) {
			if _, err := w.Write(make([]byte, downloadChunk)); err != nil {
				return // the client has gone
			}
		}
	})
	serveBackend(s.t, s.lab.Client(1), mux)
	return streamClient{webClientOf(s)}
}

// hold demands that a further chunk arrives after finish is called.
func (c streamClient) hold() func() error {
	response, err := (&http.Client{Transport: c.transport, Timeout: 2 * time.Minute}).Get("http://" + documentedVIP.String() + "/stream")
	if err != nil {
		return func() error { return err }
	}
	var enough atomic.Bool
	ended := make(chan error, 1)
	go func() {
		defer response.Body.Close()
		var err error
		for err == nil && !enough.Load() {
			_, err = io.CopyN(io.Discard, response.Body, downloadChunk)
		}
		ended <- err
	}()
	return func() error {
		enough.Store(true)
		return <-ended
	}
}
