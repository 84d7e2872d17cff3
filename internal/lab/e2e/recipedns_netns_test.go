//go:build nightly

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestRecipeDNS(t *testing.T) {
	runRecipe(t, recipe{
		page: "docs/recipes/dns.md", service: "dnsmasq",
		client: func(s *site) appClient { return dnsClient{s.lab.Client(0)} },
		keepalived: func(s *site, machine int) string {
			return usualKeepalived(s, machine, "virtual_ipaddress_excluded {\n 2001:db8::10/64\n }")
		},
	})
}

// A dnsClient asks both addresses. Its sockets are connected, so it gets only replies from the address that it asked.
type dnsClient struct{ host *netlab.Host }

func (c dnsClient) request() error { return c.askBoth("udp") }

// hold has nothing to keep. It tries TCP after the step.
func (c dnsClient) hold() func() error { return func() error { return c.askBoth("tcp") } }

func (c dnsClient) askBoth(network string) error {
	return errors.Join(c.ask(network, "192.0.2.10:53"), c.ask(network, "[2001:db8::10]:53"))
}

func (c dnsClient) ask(network, server string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return dialFromHost(c.host, network, server)
	}}
	got, err := resolver.LookupNetIP(ctx, "ip4", "www.example.test.")
	if err != nil || len(got) != 1 || got[0].Unmap().String() != "192.0.2.80" {
		return fmt.Errorf("%s over %s answers %v, %v", server, network, got, err)
	}
	return nil
}
