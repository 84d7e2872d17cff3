package cluster

import (
	"net"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestCallBackNeedsAValidTokenAndChangesNothing(t *testing.T) {
	inRealTime(t)
	var token pki.Token
	lb1, secret := startFirst(t, &token)
	testutil.Eventually(t, "founded", func() bool { return lb1.State().Founded() })
	ln, err := net.Listen("tcp", freeAddress(t))
	testutil.Must(t, err)
	defer ln.Close()
	callBack := func(token pki.Token) error {
		req := JoinRequest{NodeID: store.NewNodeID("lb2"), Name: "lb2", Address: ln.Addr().String(), TestOnly: true}
		_, _, err := Join(t.Context(), lb1.Advertise(), token, nil, req)
		return err
	}
	authority, err := pki.NewAuthority(secret)
	testutil.Must(t, err)
	other := pki.NewToken(authority)
	refusedWith(t, callBack(other), state.CodeWrongToken)
	expired := state.TokenRecord{ID: other.ID, Hash: other.Hash(), Expires: time.Now().Add(-time.Minute), Uses: 1}
	testutil.Must(t, lb1.Apply(t.Context(), state.Command{PutToken: &expired}))
	refusedWith(t, callBack(other), state.CodeExpiredToken)

	testutil.Must(t, callBack(token))
	testutil.Must(t, ln.Close())
	refusedWith(t, callBack(token), CodeUnreachable)
	if s := lb1.State(); len(s.Nodes) != 1 || s.Tokens[token.ID].Uses != 2 {
		t.Errorf("%d nodes, and %d uses of the token", len(s.Nodes), s.Tokens[token.ID].Uses)
	}
}
