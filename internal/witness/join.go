package witness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// joinWithin bounds the exchange of a token.
const joinWithin = 20 * time.Second

// join exchanges a token for a place in one more cluster, and prepares its directory.
// It returns the cluster's ID.
func (r *root) join(ctx context.Context, in api.WitnessAdd, s Settings, running bool) (string, error) {
	token, err := pki.ParseToken(in.Token)
	if err != nil {
		return "", api.WithHint(err, `copy the whole token as "raftvip init" or "raftvip token create" printed it`)
	}
	in.Name = cmp.Or(in.Name, s.Host)
	if err := state.CheckName(in.Name); err != nil {
		return "", state.Refuse(state.CodeBadRequest, "choose another name with --name", "%s", err)
	}
	member := advertise.WithPort(in.Host)
	if err := state.CheckAddress(member); err != nil {
		return "", state.Refuse(state.CodeBadRequest, "", "join: %s", err)
	}
	// Before the token is used up.
	if served, id, err := r.served(token.Pin); err != nil {
		return "", err
	} else if served != "" {
		return "", state.Refuse(state.CodeNameTaken, `see "raftvip witness list"`, "this witness votes in cluster %s already, as %s", served, id.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	via := s.network()
	if err := via.reach(ctx, member); err != nil {
		_, port, _ := net.SplitHostPort(member)
		return "", api.WithHint(err, "check that the daemon is running there, and that every firewall on the path allows TCP port "+port)
	}
	id := store.Identity{NodeID: store.NewNodeID(in.Name), Name: in.Name, Advertise: in.Advertise, Witness: true, Origin: store.OriginJoin}
	id.Local = advertise.Local(via.addresses, in.Advertise)
	file := &config.Config{Raft: config.Raft{Listen: s.Listen}}
	if id.Chosen, err = advertise.Address(via.addresses, id, file, []string{member}, nil); err != nil {
		return "", err
	}
	external, err := loadTLS(r.path, "")
	if err != nil {
		return "", err
	}
	req := cluster.JoinRequest{NodeID: id.NodeID, Name: id.Name, Address: id.Chosen, Witness: true, Replace: in.Replace, Clock: time.Now()}
	req.TestOnly = running // only a witness that runs can be reached
	got, secret, err := via.join(ctx, member, token, external, req)
	if running && err == nil {
		beside := req
		if beside.Address = advertise.Beside(via.addresses, id, file, got.Nodes, nil); beside.Address != "" {
			if _, _, err := via.join(ctx, member, token, external, beside); err == nil {
				id.Chosen = beside.Address
			}
		}
		req.Address, req.TestOnly = id.Chosen, false
		got, secret, err = via.join(ctx, member, token, external, req)
	}
	switch refusal, refused := errors.AsType[*state.Refusal](err); {
	case refused && refusal.Code == cluster.CodeUnreachable:
		return "", state.Refuse(refusal.Code, "open that port, and repeat this command; raftvip doctor --all prints the line for this firewall", "%s", err)
	case errors.Is(err, cluster.ErrOtherToken):
		return "", api.WithHint(err, fmt.Sprintf("create a token on a member of that cluster: raftvip token create (on %s)", in.Host))
	case errors.Is(err, pki.ErrClock):
		return "", api.WithHint(err, "synchronise both clocks with NTP, then try again")
	case err != nil:
		return "", err
	}
	id.ClusterID, id.Epoch = got.ClusterID, got.Epoch
	cache := store.Cache{Heartbeat: got.Heartbeat}
	for _, m := range got.Nodes {
		if m.ID != id.NodeID {
			cache.Addresses = append(cache.Addresses, m.Address)
		}
	}
	data, err := store.OpenDataDir(r.dir(id.ClusterID))
	if err != nil {
		return "", err
	}
	defer data.Close()
	return id.ClusterID, data.Create(id, secret, cache, nil)
}
