package robot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A failover is a failover IP or subnet.
type failover struct {
	IP      string `json:"ip"`      // of a subnet, its first address
	Netmask string `json:"netmask"` // as 255.255.255.255, or ffff:ffff:ffff:ffff::
	Active  string `json:"active_server_ip"`
}

func (f failover) has(a netip.Addr) bool {
	ip, err := netip.ParseAddr(f.IP)
	if err != nil {
		return false
	}
	mask := net.ParseIP(f.Netmask)
	if ip.Is4() {
		mask = mask.To4()
	}
	ones, bits := net.IPMask(mask).Size() // 0, 0 for an unreadable mask, which must not match everything
	return bits > 0 && netip.PrefixFrom(ip, ones).Masked().Contains(a)
}

// A server is a dedicated server.
type server struct {
	IP      string `json:"server_ip"`       // the main IPv4 address, or ""
	IPv6Net string `json:"server_ipv6_net"` // the first address of the IPv6 subnet, or ""
	Number  int    `json:"server_number"`
}

func (p *Provider) failovers(ctx context.Context) ([]failover, error) {
	var answer []struct{ Failover failover }
	if err := p.ask(ctx, "list failover IPs", http.MethodGet, "/failover", nil, &answer); err != nil {
		return nil, err
	}
	all := make([]failover, len(answer))
	for i, a := range answer {
		all[i] = a.Failover
	}
	return all, nil
}

func (p *Provider) servers(ctx context.Context) ([]server, error) {
	var answer []struct{ Server server }
	if err := p.ask(ctx, "list servers", http.MethodGet, "/server", nil, &answer); err != nil {
		return nil, err
	}
	all := make([]server, len(answer))
	for i, a := range answer {
		all[i] = a.Server
	}
	return all, nil
}

// point switches a failover IP to this server.
func (p *Provider) point(ctx context.Context, t target) error {
	return p.ask(ctx, fmt.Sprintf("switch failover IP %s to %s", t.IP, t.to), http.MethodPost, "/failover/"+t.IP, url.Values{"active_server_ip": {t.to}}, nil)
}

// ask sends a request. It never resends refused credentials, because three failed logins block this
// address for ten minutes. New credentials create a new provider.
func (p *Provider) ask(ctx context.Context, attempt, method, path string, form url.Values, into any) error {
	if p.refused.Load() {
		return cloud.Fault(attempt, errors.New("the webservice has refused the credentials; the driver retries when their file changes"), message.Auth)
	}
	r, err := http.NewRequestWithContext(ctx, method, p.endpoint+path, strings.NewReader(form.Encode()))
	if err != nil {
		return cloud.Fault(attempt, err, message.Config)
	}
	r.SetBasicAuth(p.user, p.password)
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	answer, err := p.client.Do(r)
	if err != nil {
		return cloud.Fault(attempt, err, message.Retryable)
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusUnauthorized {
		p.refused.Store(true)
	}
	if answer.StatusCode != http.StatusOK {
		return fault(attempt, answer)
	}
	if into == nil {
		return nil
	}
	if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
		return cloud.Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
	}
	return nil
}

// fault converts an error response. It returns nil if the address is already routed here.
func fault(attempt string, answer *http.Response) error {
	var says struct {
		Error struct{ Code, Message string }
	}
	// Not all errors have a body in this format; then only the status is available.
	_ = json.NewDecoder(answer.Body).Decode(&says)
	switch says.Error.Code {
	case "FAILOVER_ALREADY_ROUTED":
		return nil
	case "FAILOVER_LOCKED": // each attempt may count against the 50 switches of an hour
		return &message.Error{Class: message.Conflict, Text: attempt + ": another switch is still running", RetryAfterMS: 15_000}
	case "RATE_LIMIT_EXCEEDED": // its status is 403
		return cloud.Fault(attempt, errors.New("the hourly request limit of the webservice is reached; check what else uses the account"), message.Throttled)
	}
	return cloud.Fault(attempt, fmt.Errorf("%s %s %s", answer.Status, says.Error.Code, says.Error.Message), cloud.ClassOf(answer.StatusCode))
}
