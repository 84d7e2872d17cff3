package daemontest

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// An Endpoint is one address on the network. A test can run a program other than the daemon on it.
type Endpoint struct {
	net *Network
	ip  netip.Addr
}

// Endpoint returns the endpoint with this address.
func (n *Network) Endpoint(ip netip.Addr) Endpoint { return Endpoint{n, ip} }

// Listen listens at Port, whatever the address.
func (e Endpoint) Listen(string) (net.Listener, error) {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	l := newListener(e.net.mu, net.TCPAddrFromAddrPort(netip.AddrPortFrom(e.ip, Port)))
	e.net.listeners[e.ip] = l
	return l, nil
}

// Dial connects to HOST:PORT.
func (e Endpoint) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	return e.net.dial(ctx, e.ip, address)
}

// Reach stands in for cluster.Reach.
func (e Endpoint) Reach(ctx context.Context, address string) error {
	conn, err := e.Dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Join stands in for cluster.Join.
func (e Endpoint) Join(
	ctx context.Context, address string, token pki.Token, external *pki.External, request cluster.JoinRequest,
) (got cluster.JoinAnswer, secret pki.Secret, err error) {
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := e.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, pki.JoinClient(token.Pin, external, time.Now)), nil
		},
	}}
	request.TokenID, request.Proof, request.Level = token.ID, token.Proof(), state.FeatureLevel
	if request.TestOnly {
		return got, secret, port.PostJSON(ctx, client, address, "/peer/call-back", request, new(cluster.JoinAnswer))
	}
	if err := port.PostJSON(ctx, client, address, "/peer/join", request, &got); err != nil {
		return got, secret, err
	}
	secret, err = pki.ParseSecret(got.Secret)
	return got, secret, err
}

// List implements advertise.Host.
func (e Endpoint) List() ([]netlink.Addr, error) {
	return []netlink.Addr{{IPNet: &net.IPNet{IP: e.ip.AsSlice(), Mask: net.CIDRMask(e.ip.BitLen()-8, e.ip.BitLen())}, LinkIndex: 1}}, nil
}

// Watch implements advertise.Host. The address never changes.
func (Endpoint) Watch(ctx context.Context, _ func()) error { <-ctx.Done(); return nil }

// SourceTowards implements advertise.Host.
func (e Endpoint) SourceTowards(string) (netip.Addr, bool) { return e.ip, true }
