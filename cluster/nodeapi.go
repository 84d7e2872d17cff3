package cluster

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/internal/pauses"
	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/internal/trust"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// handleHello replies to any holder of the cluster secret.
func (n *Node) handleHello(ctx context.Context, in greeting) (any, error) {
	if n.believed(ctx) == nil {
		n.said(port.PeerFromContext(ctx), in.Address)
	}
	id := n.opts.Identity
	peers := slices.Clone(n.opts.Peers)
	slices.Sort(peers)
	own, successor := n.Epoch()
	leader, at := n.leader()
	if leader != "" {
		at = n.port.Book.Where(leader, at)
	}
	// A node of a pair that stops lets its starting peer wait, because both may be restarting.
	current := successor == nil && n.epochs.asked.Load() && !n.opts.Pair.Status().Own.Stopping
	return Hello{
		Epoch: own, Founding: n.epochs.founds(), Out: successor != nil, Current: current,

		NodeID: id.NodeID, Name: id.Name, ClusterID: id.ClusterID, Level: state.FeatureLevel,
		Founded: n.start.hasLog || n.State().Founded() || n.group.Position().Index > 0,
		Peers:   peers, LeaderAddress: at, LeaderID: leader, Members: n.memberAddresses(), Clock: time.Now(),
	}, nil
}

// spokenFor returns the group of a transfer message. It refuses the message unless the sender is
// the node that it names, and is the leader that this voter itself has heard. Otherwise any member
// could end a voter's promise to the leader.
func (n *Node) spokenFor(ctx context.Context, r group.Release) (*group.Group, error) {
	if peer := port.PeerFromContext(ctx); peer != r.From {
		return nil, state.Refuse(state.CodeBadRequest, "", "node %s sent a message in the name of node %s", peer, r.From)
	}
	g := n.Group(r.Group)
	if g == nil {
		return nil, state.Refuse(state.CodeNotFound, "", "no group %s", r.Group)
	}
	if len(r.Reason) > maxReason || r.To != "" && !state.NodeID.MatchString(r.To) {
		return nil, state.Refuse(state.CodeBadRequest, "", "invalid transfer to %.64q with a reason of %d bytes; the limit is %d", r.To, len(r.Reason), maxReason)
	}
	if err := n.believed(ctx); err != nil {
		return nil, err
	}
	if !g.Follows(r.Term, senderFrom(ctx).Key()) {
		return nil, state.Refuse(state.CodeNotLeader, "", "this voter does not follow node %s in term %d", r.From, r.Term)
	}
	return g, nil
}

func (n *Node) handlePrepare(ctx context.Context, r group.Release) (any, error) {
	g, err := n.spokenFor(ctx, r)
	if err != nil {
		return nil, err
	}
	return nil, g.HandlePrepare(r)
}

func (n *Node) handleRelease(ctx context.Context, r group.Release) (any, error) {
	g, err := n.spokenFor(ctx, r)
	if err != nil {
		return nil, err
	}
	return nil, g.HandleRelease(r)
}

func (n *Node) handleRenewal(ctx context.Context, r group.Release) (any, error) {
	g, err := n.spokenFor(ctx, r)
	if err != nil {
		return nil, err
	}
	if !g.HandleRenewal(r, senderFrom(ctx).Key()) {
		return nil, state.Refuse(state.CodeNotLeader, "", "this voter is already in a later term, or cannot write this term to disk")
	}
	return nil, nil
}

// apiHandler serves members.
func (n *Node) apiHandler() http.Handler {
	mux := http.NewServeMux()
	port.Handle(mux, pathHello, n.handleHello)
	port.Handle(mux, pathJoin, n.handleJoin)
	port.Handle(mux, reports.Path, n.reports.Handle)
	port.Handle(mux, reports.PathPush, n.reports.HandlePush)
	port.Handle(mux, pathPrepare, n.handlePrepare)
	port.Handle(mux, pathRelease, n.handleRelease)
	port.Handle(mux, pathReleases, n.handleReleases)
	port.Handle(mux, pathRenewal, n.handleRenewal)
	port.Handle(mux, pathHolders, n.handleHolders)
	port.Handle(mux, pathFree, n.handleFree)
	port.Handle(mux, pathPair, n.handlePair)
	port.Handle(mux, pauses.Path, n.pauses.Handle)
	port.Handle(mux, pathYield, n.handleYield)
	port.Handle(mux, trust.Path, n.rotation().Handle)
	port.Handle(mux, pathEpoch, n.handleHello)
	if n.opts.Handler != nil {
		mux.Handle("/", n.membersOnly(n.opts.Handler))
	}
	return n.port.BoundBodies(n.tellRemoved(mux))
}

// tellRemoved replies to every request of a removed node that it was removed.
func (n *Node) tellRemoved(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		port.Throttle(r.Context())
		if gone, ok := n.State().Removed[port.PeerFromContext(r.Context())]; ok && r.URL.Path != pathEpoch {
			port.Answer(w, nil, state.RemovedRefusal(gone))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// membersOnly keeps non-members out of the operator's API.
func (n *Node) membersOnly(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer := port.PeerFromContext(r.Context())
		// A node needs its peer's claims before it has a leader. The pair's record on its disk names that peer.
		isPeersClaim := r.URL.Path == pair.PathClaims && peer != "" && peer == n.opts.Pair.Status().PeerID
		switch _, ok := n.State().Nodes[peer]; {
		case ok, isPeersClaim:
			h.ServeHTTP(w, r)
		case n.group.Status().Leading:
			port.Answer(w, nil, state.Refuse(state.CodeNotMember, "", "this node is not a member"))
		default:
			// Just after a start, the state is outdated or empty. Only a leader can be sure that a
			// node is not a member.
			port.Answer(w, nil, state.Refuse(state.CodeNotLeader, "try again in a moment", "%s does not know node %s, and is not the leader", n.opts.Identity.Name, peer))
		}
	})
}

// joinHandler serves joining nodes, which are not authenticated yet.
func (n *Node) joinHandler() http.Handler {
	mux := http.NewServeMux()
	port.HandleWithin(mux, pathJoin, port.MaxJoinBody, n.handleNewcomer)
	port.HandleWithin(mux, pathCallBack, port.MaxJoinBody, func(ctx context.Context, req JoinRequest) (any, error) {
		return n.limitGuesses(ctx, req, n.handleCallBack)
	})
	return mux
}
