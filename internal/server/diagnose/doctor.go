package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
)

// A Doctor asks all members to check themselves and each other, and combines the answers into a report.
type Doctor struct {
	Node      *cluster.Node
	Data      *store.DataDir
	View      *view.View
	Forward   *forward.Forwarder
	Status    *status.Reporter
	SelfCheck *SelfCheck
	Host      Host
	File      File
	// Services is nil on a witness, and Tiebreaker on a shared one.
	Services   *service.Tracker
	Tiebreaker Tiebreaker

	probing sync.Mutex // one network probe at a time, to bound what a member can request
}

// A File is the node's configuration file.
type File interface {
	// OnDisk checks the file as it is now on disk.
	OnDisk() *doctor.File
}

// A Tiebreaker is the tie-breaker of a pair.
type Tiebreaker interface {
	// Test tests the tie-breaker from both nodes.
	Test(context.Context) api.Tiebreak
	// Cautions returns what doctor warns about, although the test passes.
	Cautions() []api.TiebreakProblem
}

const (
	// doctorFacts limits how long a member may take to check itself.
	doctorFacts = doctor.GatherWithin + doctorLatency
	// doctorDial bounds one connection, and doctorPayload the large data on it.
	doctorDial    = 3 * time.Second
	doctorPayload = 3 * time.Second
	// doctorReach bounds a plain TCP connection to a member that has not answered.
	doctorReach = time.Second
	// doctorLatency allows for a round trip between members.
	doctorLatency = 2 * time.Second
	// clockReadings is how often a member's clock is read; the quickest answer counts.
	clockReadings = 3
)

// Examine examines the cluster. It sends each request to all members in parallel, one request after
// the other, and combines the results.
func (doc *Doctor) Examine(ctx context.Context) (doctor.Report, error) {
	s, began := doc.Node.LastKnownState(), time.Now()
	if !s.Founded() {
		return doc.beforeBootstrap(ctx)
	}
	nodes := s.SortedNodes()
	if len(nodes) > doctor.MaxNodes {
		return doctor.Report{}, state.Refuse(state.CodeBadRequest, "", "%d nodes: doctor examines at most %d", len(nodes), doctor.MaxNodes)
	}
	members := make([]doctor.Member, len(nodes))
	for i, n := range nodes {
		members[i] = doctor.Member{ID: n.ID, Name: n.Name, Address: n.Address, Witness: n.Witness}
	}
	doc.eachMember(members, func(m *doctor.Member) {
		if err := doc.askFacts(ctx, m); err != nil {
			m.Error, m.Cause = display.OneLine(err), causeOf(ctx, doc.Host, err, m.Address)
		}
	})
	doc.eachMember(members, func(m *doctor.Member) {
		var to []string
		for _, o := range members {
			if o.ID != m.ID {
				to = append(to, o.ID)
			}
		}
		in := api.DoctorDial{To: to}
		err := forward.ToMember(ctx, doc.Forward, m.ID, m.Address, doctorDial+doctorPayload+doctorLatency, api.PathDoctorDial, in, &m.Dials, doc.Dial)
		if err == nil {
			err = doctor.ValidateDials(m.Dials, to)
		}
		if err != nil {
			m.Dials, m.DialError = nil, display.OneLine(err)
		}
	})
	doc.probeInTurn(ctx, members, began.Add(doctorTurn))
	if err := ctx.Err(); err != nil {
		return doctor.Report{}, err
	}
	r := doctor.Examine(doc.Node.Self().NodeID, members)
	doc.addStatus(ctx, &r)
	r.API = api.Version
	return r, nil
}

// eachMember calls f in parallel for all members that have answered so far.
func (doc *Doctor) eachMember(members []doctor.Member, f func(*doctor.Member)) {
	var all sync.WaitGroup
	for i := range members {
		if members[i].Error == "" && members[i].FactsError == "" {
			all.Go(func() { f(&members[i]) })
		}
	}
	all.Wait()
}

// askFacts asks a member for its clock and for what it knows of itself. An error means that the member is silent or cannot be trusted.
func (doc *Doctor) askFacts(ctx context.Context, m *doctor.Member) error {
	if m.ID != doc.Node.Self().NodeID {
		for i := range clockReadings {
			sent := time.Now()
			var at api.DoctorTime
			if err := forward.ToMember(ctx, doc.Forward, m.ID, m.Address, doctorDial, api.PathDoctorTime, struct{}{}, &at, nil); err != nil {
				return err
			}
			if c := doctor.ReadClock(sent, time.Now(), at.Clock); i == 0 || c.Within < m.Clock.Within {
				m.Clock = c
			}
		}
	}
	here := func(ctx context.Context, _ struct{}) (doctor.Facts, error) { return doc.SelfCheck.Facts(ctx) }
	if err := forward.ToMember(ctx, doc.Forward, m.ID, m.Address, doctorFacts, api.PathDoctorFacts, struct{}{}, &m.Facts, here); err != nil {
		m.Facts, m.FactsError = doctor.Facts{}, display.OneLine(err) // it has just answered
		return nil
	}
	if err := m.Facts.Validate(); err != nil {
		return fmt.Errorf("the node sent an invalid report: %w", err)
	}
	// Take the member's identity from the cluster's state, not from its own report.
	m.Facts.Name, m.Facts.Address, m.Facts.Witness = m.Name, m.Address, m.Witness
	return nil
}

// beforeBootstrap examines a node whose daemon runs but is not in a cluster yet.
func (doc *Doctor) beforeBootstrap(ctx context.Context) (doctor.Report, error) {
	secret, err := doc.Data.Secret()
	if err != nil {
		return doctor.Report{}, err
	}
	cache, err := doc.Data.Cache()
	if err != nil {
		return doctor.Report{}, err
	}
	c := doc.View.File()
	a := alone{
		host: doc.Host, id: doc.Node.Self(), secret: secret, external: doc.Node.External(), trusted: true, advertise: doc.Node.Advertise(), peers: append(cache.Addresses, c.Raft.Peers...),
		file:    doc.File.OnDisk(),
		subject: doctor.Subject{DataDir: doc.Data.Path(), Guard: doc.SelfCheck.guardFacts(), VIPs: fileVIPs(c), VRRP: speaksVRRP(c)},
	}
	why := cmp.Or(doc.Node.Phase(), "it is waiting for the other nodes to bootstrap the cluster, or for a leader")
	return a.examine(ctx, doctor.Finding{
		Check: doctor.CheckDaemon, Node: a.id.Name, Result: doctor.Warn,
		Seen: "this node is not in a cluster yet: " + display.Clean(why), Do: "run raftvip doctor again when the node has joined; only this node and its connections to the others were checked",
	})
}
