package diagnose

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/sys/hostport"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Alone examines this node without its daemon, and checks that the nodes it knows are
// reachable. It changes nothing. advertise returns the address at which other nodes reach this
// node, if it has one. daemon is the finding about the daemon.
func Alone(ctx context.Context, c *config.Config, advertise func(id store.Identity, peers []string) string, daemon doctor.Finding) (doctor.Report, error) {
	a := alone{host: Linux{}}
	var cache store.Cache
	var err, unreadable error
	a.id, a.secret, cache, err = store.PeekDataDir(c.Raft.DataDir)
	switch {
	case err == nil:
		a.trusted = true
	case !errors.Is(err, store.ErrEmptyDataDir):
		return doctor.Report{}, err
	default:
		a.id = store.Identity{Name: c.Raft.NodeID, NodeID: c.Raft.NodeID, Witness: c.Raft.Witness}
		if c.Raft.SecretFile != "" {
			a.secret, unreadable = preflight.ReadSecretFile(c.Raft.SecretFile)
			a.trusted = unreadable == nil
		}
	}
	a.external, err = pki.LoadExternal(c.Raft.TLS.CA, c.Raft.TLS.Cert, c.Raft.TLS.Key)
	if err != nil {
		a.trusted, unreadable = false, err
	}
	a.peers = append(cache.Addresses, c.Raft.Peers...)
	a.advertise = advertise(a.id, a.peers)
	a.subject = doctor.Subject{DataDir: c.Raft.DataDir, Fresh: a.id.ClusterID == "", Heartbeat: cache.Heartbeat.Current, VIPs: fileVIPs(c), VRRP: speaksVRRP(c)}
	a.file = new(doctor.File)
	if len(c.Files) > 0 {
		a.file.Path = display.Clean(c.Files[0])
	}
	if unreadable != nil {
		a.file.Error, a.file.Errors = display.OneLine(unreadable), 1
	}
	return a.examine(ctx, daemon)
}

func speaksVRRP(c *config.Config) bool {
	return slices.ContainsFunc(c.Instances, func(in *config.Instance) bool { return in.VRRP != nil })
}

// fileVIPs are the virtual addresses of a file, where the node would put them.
func fileVIPs(c *config.Config) []doctor.VIP {
	var out []doctor.VIP
	for _, in := range c.Instances {
		for _, a := range in.Addresses {
			out = append(out, doctor.VIP{Prefix: a.Prefix, Link: cmp.Or(a.Dev, in.Interface)})
		}
	}
	return out
}

// An alone is a node that knows its peers only from its file and from its data directory's cache.
type alone struct {
	host      Host
	id        store.Identity
	secret    pki.Secret
	external  *pki.External
	trusted   bool // the node has a secret to authenticate with
	advertise string
	peers     []string // HOST:PORT, maybe this node's own and some twice
	subject   doctor.Subject
	file      *doctor.File
}

func (a alone) examine(ctx context.Context, daemon doctor.Finding) (doctor.Report, error) {
	a.subject.Name, a.subject.Witness, a.subject.Address = a.id.Name, a.id.Witness, a.advertise
	a.subject.Local, _ = hostport.Resolve(ctx, a.advertise)
	var peers []doctor.Member
	for _, address := range a.peers {
		known := func(m doctor.Member) bool { return m.Address == address }
		if address == a.advertise || slices.ContainsFunc(peers, known) || len(peers) >= doctor.MaxNodes {
			continue
		}
		peers = append(peers, doctor.Member{ID: address, Name: address, Address: address})
		if at, err := hostport.Resolve(ctx, address); err == nil {
			a.subject.Peers = append(a.subject.Peers, at)
		}
	}
	facts, err := a.host.Gather(ctx, a.subject)
	if err != nil {
		return doctor.Report{}, err
	}
	facts.File, facts.Problems = a.file, append(facts.Problems, nextBootProblems(ctx, a.host, a.subject)...)
	self := doctor.Member{ID: a.id.NodeID, Name: a.id.Name, Address: a.advertise, Witness: a.id.Witness, Facts: facts}
	self.Dials = make([]doctor.Dial, len(peers))
	var all sync.WaitGroup
	for i := range peers {
		all.Go(func() { self.Dials[i] = a.reach(ctx, &peers[i]) })
	}
	all.Wait()
	daemon.Node = a.id.Name
	r := doctor.ExamineAlone(daemon, self, peers)
	r.API = api.Version
	return r, nil
}

// reach connects to a peer, and learns its name and clock if it trusts this node.
func (a alone) reach(ctx context.Context, peer *doctor.Member) doctor.Dial {
	bounded, cancel := context.WithTimeout(ctx, doctorDial)
	defer cancel()
	out := doctor.Dial{To: peer.ID}
	start := time.Now()
	err := a.host.Connect(bounded, peer.Address)
	out.RTT = time.Since(start)
	if err == nil && a.trusted {
		sent := time.Now()
		var h cluster.Hello
		h, err = a.host.Hello(bounded, peer.Address, a.secret, a.external, a.id.NodeID)
		if err == nil {
			peer.Clock = doctor.ReadClock(sent, time.Now(), h.Clock)
			if state.CheckName(h.Name) == nil {
				peer.Name = h.Name
			}
		}
	}
	out.Connected = time.Since(start)
	if err != nil {
		out.Error, out.Cause = dialError(err, peer.Address, doctorDial), causeOf(ctx, Linux{}, err, peer.Address)
	}
	return out
}
