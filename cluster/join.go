package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

func proofMatches(proof, hash string) bool { return pki.ProofMatches(proof, hash) }

// ErrOtherToken means that the cluster that replied does not match the token.
var ErrOtherToken = errors.New("the token belongs to another cluster, or dates from before a rotation of the secret")

// Join exchanges a token for membership. It asks the member at address to admit a node, and returns
// what belongs in that node's data directory. The member must prove that it belongs to the token's
// cluster. external may be nil.
func Join(ctx context.Context, address string, token pki.Token, external *pki.External, req JoinRequest) (got JoinAnswer, secret pki.Secret, err error) {
	req.TokenID, req.Proof, req.Level = token.ID, token.Proof(), state.FeatureLevel
	client := &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			d := tls.Dialer{Config: pki.JoinClient(token.Pin, external, time.Now)}
			conn, err := d.DialContext(ctx, "tcp", address)
			return conn, port.NotServed(err)
		},
		DisableKeepAlives: true,
	}}
	path := pathJoin
	if req.TestOnly {
		path = pathCallBack
	}
	if err := port.PostJSON(ctx, client, address, path, req, &got); err != nil {
		if errors.Is(err, pki.ErrOtherCluster) {
			return JoinAnswer{}, pki.Secret{}, fmt.Errorf("join %s: %w", address, ErrOtherToken)
		}
		if pki.Refused(err) {
			err = state.Refuse(state.CodeIdentity, "give this node a certificate of that authority: see docs/security.md",
				"%s demands a certificate from the ca in its tls block, and this node presented none", address)
		}
		return JoinAnswer{}, pki.Secret{}, err
	}
	if req.TestOnly {
		return got, pki.Secret{}, nil
	}
	secret, err = pki.ParseSecret(got.Secret)
	if err != nil {
		return JoinAnswer{}, pki.Secret{}, fmt.Errorf("join %s: %w", address, err)
	}
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		return JoinAnswer{}, pki.Secret{}, err
	}
	if authority.Pin() != token.Pin || secret.ClusterID() != got.ClusterID {
		return JoinAnswer{}, pki.Secret{}, fmt.Errorf("join %s: the secret that it sent does not belong to the token's cluster", address)
	}
	return got, secret, nil
}

// Ask probes the member at address on behalf of a node that has the secret but is not running. That
// node need not be a member. external may be nil.
func Ask(ctx context.Context, address string, secret pki.Secret, external *pki.External, nodeID string) (Hello, error) {
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		return Hello{}, err
	}
	creds := pki.NewCredentials(authority, nodeID, nil)
	creds.SetExternal(external)
	client := port.NewClient(func(ctx context.Context, proto, address string) (net.Conn, error) {
		d := tls.Dialer{Config: creds.Client(proto, "")}
		return d.DialContext(ctx, "tcp", address)
	})
	defer client.Close()
	var h Hello
	err = client.Call(ctx, address, pathHello, struct{}{}, &h)
	return h, err
}

// Reach checks that something listens at a member's address, so that a failed join can be reported
// as a connection problem.
func Reach(ctx context.Context, address string) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("reach %s: %w", address, err)
	}
	return conn.Close()
}
