package cluster

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/port"
)

const (
	pathCallBack = "/peer/call-back"
	// callBackWithin allows for two lost SYNs.
	callBackWithin = 4 * time.Second
)

// CodeUnreachable is the code of the refusal that a JoinRequest with TestOnly gets if the member cannot connect to its Address.
const CodeUnreachable = "unreachable"

// handleCallBack opens a TCP connection to a node that is about to join, and sends nothing. It needs a valid
// token, whose holder could make the cluster connect to that address anyway, by joining.
func (n *Node) handleCallBack(ctx context.Context, req JoinRequest) (any, error) {
	if err := checkJoin(req); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "%s", err)
	}
	if err := n.checkToken(ctx, req); err != nil {
		return nil, err
	}
	if t, _ := n.tokenOf(req.TokenID); time.Now().After(t.Expires) {
		return nil, state.Refuse(state.CodeExpiredToken, wrongToken().Hint, "the token has expired")
	}
	port.ReleaseSlot(ctx)
	ctx, cancel := context.WithTimeout(ctx, callBackWithin)
	defer cancel()
	conn, err := n.port.DialTCP(ctx, "tcp", req.Address)
	if err != nil {
		return nil, state.Refuse(CodeUnreachable, "", "%s cannot connect to %s at %s: %s", n.opts.Identity.Name, req.Name, req.Address, reason(err))
	}
	s := n.LastKnownState()
	return JoinAnswer{Nodes: s.SortedNodes(), Cloud: s.Settings.Cloud, Instances: s.Instances}, conn.Close()
}
