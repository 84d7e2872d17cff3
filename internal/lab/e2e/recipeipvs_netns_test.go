//go:build vm

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// vmtest runs this outside the guest, with EnvBuildDir.
func TestBuildsForAGuest(t *testing.T) {
	t.Log(quickDeb(t, "1.0"), get[string](t)(previousRelease()))
}

func ipvsRecipe() recipe {
	return recipe{
		page: "docs/recipes/ipvs.md", service: "nginx", client: newBalancedClient,
		keepalived: func(s *site, machine int) string {
			return s.run(s.pair[machine], "cat "+keepalivedFile) +
				"vrrp_instance WEB {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n  192.0.2.10/24\n }\n}\n"
		},
		redundant: func(s *site) error { return s.client.(balancedClient).bothServe() },
		events: func(events []recipeEvent) []recipeEvent {
			for _, e := range events {
				switch e.name {
				case "reboot": // a real server goes too
					e.steps[0].cuts = true
				case "migrate": // keepalived restarts for its virtual_server, and VRRP does not drain
					for i := range e.steps {
						e.steps[i].outage, e.steps[i].cuts = failureOutage, true
					}
				case "crash", "power": // the checks need a second or two to follow
					e.steps[1].outage = failureOutage
				}
			}
			return events
		},
	}
}

func TestRecipeIPVS(t *testing.T) { runRecipe(t, ipvsRecipe()) }

// The standby has the address only in a NAT rule.
func TestRecipeIPVSWithRedirect(t *testing.T) {
	r := ipvsRecipe()
	r.edit = func(_ *site, command string) string {
		return strings.Replace(command, "ip address replace 192.0.2.10/32 dev lo",
			`nft "table ip t { chain c { type nat hook prerouting priority 0; ip daddr 192.0.2.10 fib daddr type != local redirect; }; }"`, 1)
	}
	r.events = func(events []recipeEvent) []recipeEvent {
		events = slices.DeleteFunc(events, func(e recipeEvent) bool { return e.name != "drain" })
		events[0].steps[0].cuts = true
		return events
	}
	runRecipe(t, r)
}

// A balancedClient uses the nginx of both machines.
type balancedClient struct{ webClient }

func newBalancedClient(s *site) appClient {
	for _, m := range s.pair { // a download takes 3 s
		s.run(m, "truncate -s 16K /var/www/html/download && echo 'limit_rate 4k;' >/etc/nginx/conf.d/slow.conf")
	}
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return dialFromHost(s.lab.Client(0), network, address)
	}
	return balancedClient{webClient{transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// bothServe demands an answer to each of a series of requests, and some from each real server.
func (c balancedClient) bothServe() error {
	answers := map[string]int{}
	for range 16 {
		response, err := (&http.Client{Transport: c.transport, Timeout: time.Second}).Get("http://" + documentedVIP.String())
		if err != nil {
			return err
		}
		name, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			return err
		}
		answers[strings.TrimSpace(string(name))]++
	}
	if answers["lb1"] == 0 || answers["lb2"] == 0 {
		return fmt.Errorf("answers: %v", answers)
	}
	return nil
}

// hold begins so many downloads at once that each real server has some.
func (c balancedClient) hold() func() error {
	finishes := make([]func() error, 12)
	var all sync.WaitGroup
	for i := range finishes {
		all.Go(func() { finishes[i] = c.webClient.hold() })
	}
	all.Wait()
	return func() error {
		errs := make([]error, len(finishes))
		for i, finish := range finishes {
			all.Go(func() { errs[i] = finish() })
		}
		all.Wait()
		return cmp.Or(errs...)
	}
}
