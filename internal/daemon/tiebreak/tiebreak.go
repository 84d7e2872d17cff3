// Package tiebreak is the operator's side of a pair's tie-breaker: it tests a setting from both
// nodes, turns it on, and says what the pair would survive. The protocol is in internal/pair.
package tiebreak

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/arrivals"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Paths that only the other node uses.
const (
	pathTest   = "/peer/tiebreak-test"
	pathTry    = "/peer/tiebreak-try"
	pathLogin  = "/peer/tiebreak-login"
	pathRace   = "/peer/tiebreak-race"
	pathCommit = "/peer/tiebreak-commit"
)

// testWithin limits a preflight that an operator waits for.
const testWithin = 6 * time.Second

// stationFile is lan.Config.StationFile in the data directory.
const stationFile = "peer-addresses.json"

// Owners are this node's ownership loops: a grouprunner.Set.
type Owners interface {
	Fit() (fit, outdone bool)
	WhyUnfit() (why string, unselected bool)
	OwnerOnLAN(group string) lan.Owner
	RoleInCloud(group string) cloud.Role
	RoleRouted(group string) cloud.Role
	Work(group string) (addresses []netip.Addr, hasWork bool)
	Tenure(group string) routed.Tenure
	NoteRival(group, peer string, o routed.Overlap)
	Reconsider()
	SetUnreached(map[netip.Addr]string)
	IgnoreDrain(bool)
	IgnoresDrain() bool
}

// Config holds the dependencies of a Service.
type Config struct {
	Log     *slog.Logger
	File    func() *config.Config
	DataDir string
	Owners  Owners
	Links   func() []vip.Link
	// Changed is notified when the interfaces, the ownership or the hooks may have changed. The hooks follow it too.
	Changed *wait.Signal
	// LinksChanged is notified when Links has a new result. It is nil on a witness.
	LinksChanged *wait.Signal
	IsVirtual    func(netip.Addr) bool
	// SourceTowards is that of advertise.Host.
	SourceTowards func(address string) (netip.Addr, bool)
	// Warnings returns what the operator should know about a tie-breaker that was just set.
	Warnings func(context.Context) []api.TiebreakProblem
	Env
}

// An Env replaces the kernel and the register drivers in a simulation. Nil means the real ones.
type Env struct {
	Network  lan.Network
	Register pair.Register
	// IsCard is netcard.Is.
	IsCard func(index int) (bool, error)
	// WatchArrivals is arrivals.Watch.
	WatchArrivals func(context.Context, arrivals.Filter, func()) error
}

// A Service runs the tie-breakers of one daemon.
type Service struct {
	cfg        Config
	node       *cluster.Node
	keeper     *pair.Keeper
	lan        *lan.Watcher
	announcers *announce.Announcers
	trial      trial
	waiver     waiver
	ownEnd     ownEnd
	rivalry    rivalry
	claims     claims
	traffic    traffic
	// began is the start of the daemon.
	began time.Duration
	// setting serializes the changes of the tie-breaker that start on this node, and committing those
	// that it commits as leader. preparing serializes the writes of ssh keys.
	setting, committing, preparing wait.Mutex
	// fileFault says why the setting in this node's file is not in force, or is nil.
	fileFault atomic.Pointer[string]
	reloaded  chan struct{}
	// loginFailed is set if the last attempt of follow was a failed test of an ssh register.
	loginFailed bool
}

// New returns a Service. Give Keeper to the cluster node, and then call Attach.
func New(c Config) *Service {
	s := &Service{cfg: c, began: boottime.Now(), reloaded: make(chan struct{}, 1)}
	s.rivalry = rivalry{woken: make(wait.Token, 1), repeats: make(map[string]repetition), deliveries: make(map[string]routed.Delivery)}
	s.traffic.groups = make(map[string]groupTraffic)
	s.claims.changed = make(wait.Token, 1)
	s.keeper = pair.NewKeeper(pair.Config{Log: c.Log, Now: boottime.Now, Open: s.openRegister, Fit: c.Owners.Fit})
	if err := s.waiver.load(c.DataDir); err != nil {
		c.Log.Warn("this node cannot use the tie-breaker", "error", err, "hint", "repair or delete that file")
	}
	return s
}

// Keeper returns the value for cluster.Options.Pair.
func (s *Service) Keeper() *pair.Keeper { return s.keeper }

// Attach gives the Service its node, before anything runs.
func (s *Service) Attach(n *cluster.Node) {
	c := s.cfg
	s.node, s.lan = n, lan.New(lan.Config{
		Log: c.Log, Now: boottime.Now, Keeper: s.keeper, Node: n, Owner: s.ownerOnLAN, Unreached: c.Owners.SetUnreached,
		Network: cmp.Or[lan.Network](c.Network, lan.Kernel{}), Links: c.Links, Changed: c.Changed, IsVirtual: c.IsVirtual, OfPair: s.ofPair,
		Obstacle: func() error { return s.obstacle(state.TiebreakLAN) }, Waived: s.waived,
		StationFile: filepath.Join(c.DataDir, stationFile),
	})
}

// Crowding is lan.Watcher.Crowding. Call Attach first.
func (s *Service) Crowding() int { return s.lan.Crowding() }

// Initial returns the setting of a new cluster. One that needs a test follows when the peer has joined.
func Initial(c *config.Config) state.Tiebreak {
	if t, err := config.ParseTiebreak(c.Raft.Tiebreak); err == nil && !needsTest(t) {
		return t
	}
	return state.Tiebreak{Mode: state.TiebreakAuto}
}

// Run watches the LAN and follows the configuration file until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer s.trial.close()
	defer tasks.Wait()
	tasks.Go(func() { s.lan.Run(ctx) })
	tasks.Go(func() { s.watchCloud(ctx) })
	tasks.Go(func() { s.reportCloud(ctx) })
	tasks.Go(func() { s.sendClaims(ctx) })
	tasks.Go(func() { s.settleRivalry(ctx) })
	tasks.Go(func() { s.watchTraffic(ctx) })
	tasks.Go(func() { s.waiver.keepSaved(ctx) })
	s.follow(ctx)
}

// Leave waits until ctx ends, and then passes the third vote to the peer.
func (s *Service) Leave(ctx context.Context) {
	<-ctx.Done()
	s.keeper.Leave(context.WithoutCancel(ctx))
}

// Routes registers the API for the other node and for the control socket.
func (s *Service) Routes(node, control *http.ServeMux) {
	api.HandlePeer(node, lan.PathListen, s.lan.Listen)
	api.HandlePeer(node, lan.PathSuspect, s.lan.Suspect)
	api.HandlePeer(node, pathTest, func(ctx context.Context, _ struct{}) (pair.Preflight, error) { return s.testHere(ctx), nil })
	api.HandlePeer(node, pair.PathClaims, s.hearClaims)
	api.HandlePeer(node, pathRepeat, s.repeatHere)
	api.HandlePeer(node, pathStray, s.hearStray)
	api.HandlePeer(node, pathTry, s.tryHere)
	api.HandlePeer(node, pathLogin, s.loginHere)
	api.HandlePeer(node, pathRace, s.trial.race)
	api.HandlePeer(node, pathCommit, s.commitHere)
	api.Handle(control, api.PathTiebreak, func(ctx context.Context, _ struct{}) (api.Tiebreak, error) { return s.Test(ctx), nil })
	api.Handle(control, api.PathTiebreakSet, s.set)
	api.Handle(control, api.PathTiebreakLogin, s.logins)
}

func (s *Service) openRegister(text string) (pair.Register, error) {
	location, err := register.Parse(text)
	if err != nil {
		return nil, err
	}
	if s.cfg.Register != nil {
		return s.cfg.Register, nil
	}
	return s.client(location), nil
}

func (s *Service) client(at register.Location) *register.Client {
	local := s.cfg.File().Raft.Register.Local
	local.Dir, _ = filepath.Abs(s.cfg.DataDir) // the driver runs in another directory
	return register.New(at, local, s.cfg.Log)
}

// ofPair reports whether an address fails together with one of the nodes.
func (s *Service) ofPair(ip netip.Addr) bool {
	own := func(a vip.KernelAddress) bool { return a.Prefix.Addr() == ip }
	return ip.IsValid() && (ip.IsLoopback() || s.cfg.IsVirtual(ip) || s.node.IsMemberAt(ip) ||
		slices.ContainsFunc(s.cfg.Links(), func(l vip.Link) bool { return slices.ContainsFunc(l.Addresses, own) }))
}

// peer returns the other node, if this node is one of exactly two voters and neither is a witness.
func (s *Service) peer() (peer state.NodeRecord, ok bool) {
	nodes, self, voters := s.node.LastKnownState().Nodes, s.node.Self().NodeID, 0
	for id, suffrage := range s.node.Suffrages() {
		if suffrage != cluster.SuffrageVoter {
			continue
		}
		if voters++; id == self {
			ok = !nodes[id].Witness
		} else {
			peer = nodes[id]
		}
	}
	return peer, ok && voters == 2 && peer.ID != "" && !peer.Witness
}
