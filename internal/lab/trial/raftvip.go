package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Raftvip is the real program.
type Raftvip struct {
	Binary    string
	Guard     string        // keyword of the configuration; "" is its default
	PinDir    string        // a directory in a bpffs, or ""
	Heartbeat time.Duration // 0 is the default
	Voters    int           // default 3
	// Older names the build in Binary, if it runs only for comparison.
	Older string
	// Tiebreak, one of Tiebreaks, makes the cluster a pair.
	Tiebreak string
	// NoForwarding gives tiebreak lan a gateway that only answers ARP.
	NoForwarding bool
	// Ranked gives the nodes a file each with an instance: the first has the highest
	// priority and gets the addresses back. Without it the cluster has no file but
	// for the raft block, and all nodes are equal.
	Ranked bool
	// Instance has further lines for each instance of those files.
	Instance string
	// Variant names how the daemon is started, if not as usual: by RunArgs and Env.
	Variant string
	RunArgs []string
	Env     []string
}

// Name implements Product.
func (p Raftvip) Name() string {
	parts := []string{cmp.Or(p.Older, "raftvip")}
	if p.Guard != "" {
		parts = append(parts, p.Guard)
	}
	if p.Heartbeat > 0 {
		parts = append(parts, "H="+p.Heartbeat.String())
	}
	if p.Voters > 0 {
		parts = append(parts, fmt.Sprintf("%d voters", p.Voters))
	}
	if p.Tiebreak != "" {
		parts = append(parts, p.Tiebreak)
	}
	if p.NoForwarding {
		parts = append(parts, "without forwarding")
	}
	if p.Variant != "" {
		parts = append(parts, p.Variant)
	}
	return strings.Join(parts, " ")
}

// Nodes implements Product.
func (p Raftvip) Nodes() int {
	if p.Tiebreak != "" {
		return 2
	}
	if p.Voters == 0 {
		return 3
	}
	return p.Voters
}

// config is the node's own file: only what the trial is about.
func (p Raftvip) config(r *Rig, h *netlab.Host, priority int, tiebreak string) string {
	var b strings.Builder
	b.WriteString("raft {\n" + tiebreak)
	if p.Guard != "" {
		fmt.Fprintf(&b, "    guard %s\n", p.Guard)
	}
	if p.PinDir != "" {
		fmt.Fprintf(&b, "    guard_pin_dir %s\n", p.PinDir)
	}
	// Under auto, the faults of one trial would slow down the next.
	fmt.Fprintf(&b, "    heartbeat_timeout %v\n", cmp.Or(p.Heartbeat, 300*time.Millisecond))
	if r.Setup.Separate {
		b.WriteString("    ownership separate\n")
	}
	if r.Setup.PeerNetwork {
		fmt.Fprintf(&b, "    listen %v:7355\n    advertise %[1]v:7355\n", h.Addr4(netlab.Peer))
	}
	b.WriteString("}\n")
	if r.Setup.Check {
		b.WriteString("global_defs {\n    script_user root\n}\n")
	}
	if p.Ranked {
		r.instances(&b, h, priority, r.index(h) == 0, p.Instance)
	}
	return b.String()
}

// priority is that of a node when it is not demoted.
func (p Raftvip) priority(i int) int { return vrrpBase - 10*i }

func (p Raftvip) deploy(ctx context.Context, r *Rig) (System, error) {
	tiebreak, err := r.prepareTiebreak(ctx, p.Tiebreak, !p.NoForwarding)
	if err != nil {
		return nil, err
	}
	s := &raftvip{product: p, tiebreak: tiebreak, rig: r, cluster: e2e.New(r.Lab, p.Binary), removed: map[*e2e.Node]bool{}}
	for i, n := range s.cluster.Nodes {
		n.RunArgs, n.Env = p.RunArgs, p.Env
		if err := errors.Join(s.Mend(n.Host), s.write(n.Host, p.priority(i))); err != nil {
			return nil, err
		}
	}
	var args []string
	for _, v := range r.Addresses {
		if !p.Ranked {
			args = append(args, "--vip", fmt.Sprintf("%v/%d@%v", v, r.bits(v), netlab.Front))
		}
	}
	args = append(args, "--token-uses", strconv.Itoa(p.Nodes()))
	if len(r.Addresses) != len(r.VIPs) {
		// The network would be asked for each, one after the other.
		args = append(args, "--force")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	found := s.cluster.Found
	if r.Setup.Separate {
		found = s.cluster.Begin // and Settled looks at all groups
	}
	if err := found(ctx, args...); err != nil {
		return nil, fmt.Errorf("found the cluster: %w\n%s", err, r.Logs(2000))
	}
	// A slow guard lengthens the heartbeat timeout, which takes a few commits.
	err = waitFor(ctx, time.Minute, "the heartbeat timeout to be settled", func() error {
		st, err := s.status(ctx, s.cluster.Nodes[0])
		if err != nil {
			return err
		}
		if p.Guard != "" && p.Guard != "bpf" && p.Guard != "auto" && st.Guard.Kind != p.Guard {
			return fmt.Errorf("the guard is %s, not %s: %s", st.Guard.Kind, p.Guard, strings.Join(st.Guard.Refused, "; "))
		}
		s.detection = seconds(st.Cluster.HeartbeatTimeout)
		if p.Guard == "lifetime" && s.detection < 2*seconds(st.Guard.Lateness) {
			return fmt.Errorf("heartbeat timeout %v, while the guard is late by up to %v", s.detection, seconds(st.Guard.Lateness))
		}
		return nil
	})
	return s, err
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// raftvip is a running cluster.
type raftvip struct {
	product   Raftvip
	rig       *Rig
	cluster   *e2e.Cluster
	detection time.Duration
	removed   map[*e2e.Node]bool
	tiebreak  string // lines of the raft block
}

func (s *raftvip) Strict() bool             { return true }
func (s *raftvip) Detection() time.Duration { return s.detection }

func (s *raftvip) node(h *netlab.Host) *e2e.Node { return s.cluster.Node(h.Name()) }

// status asks the daemon itself. To start the command each time would cost more
// processor time than the daemons use.
func (s *raftvip) status(ctx context.Context, n *e2e.Node) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var st api.Status
	err := api.NewClient(n.Socket).Call(ctx, api.PathStatus, struct{}{}, &st)
	return st, err
}

func (s *raftvip) Settled(ctx context.Context) (*netlab.Host, error) {
	owner := ""
	if s.product.Ranked {
		owner = s.cluster.Nodes[0].Name
	}
	for _, n := range s.cluster.Nodes {
		if !n.Running() {
			return nil, fmt.Errorf("the daemon of %s has ended: %s", n.Name, n.Daemon().Tail(500))
		}
		st, err := s.status(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.Name, err)
		}
		switch {
		case st.Cluster.Voters != len(s.cluster.Nodes):
			return nil, fmt.Errorf("%s: %d of %d nodes vote", n.Name, st.Cluster.Voters, len(s.cluster.Nodes))
		case s.rig.Setup.Separate:
			if err := s.separate(st); err != nil {
				return nil, fmt.Errorf("%s: %w", n.Name, err)
			}
		case len(st.Groups) != 1 || st.Groups[0].Owner == "":
			return nil, fmt.Errorf("%s: no owner", n.Name)
		case owner != "" && st.Groups[0].Owner != owner:
			return nil, fmt.Errorf("%s: owner is %s, elsewhere %s", n.Name, st.Groups[0].Owner, owner)
		case st.Cluster.Leader != st.Groups[0].Owner:
			return nil, fmt.Errorf("%s: leader is %s, owner is %s", n.Name, st.Cluster.Leader, st.Groups[0].Owner)
		}
		if !s.rig.Setup.Separate {
			owner = st.Groups[0].Owner
		}
		if err := errors.Join(pairSettled(st.Tiebreak, s.product.Tiebreak, owner), s.rig.Setup.UDP.checkPaths(n.Name, st)); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Name, err)
		}
		if seconds(st.Cluster.HeartbeatTimeout) < s.detection {
			return nil, fmt.Errorf("%s: heartbeat timeout %v, it was %v", n.Name, seconds(st.Cluster.HeartbeatTimeout), s.detection)
		}
		for _, o := range st.Nodes {
			if !o.Alive || !o.Eligible {
				return nil, fmt.Errorf("%s: %s is alive: %v, eligible: %v %s", n.Name, o.Name, o.Alive, o.Eligible, o.Why)
			}
		}
	}
	return s.cluster.Node(owner).Host, nil
}

// separate tells whether each group has all voters and the owner that is to have it.
func (s *raftvip) separate(st api.Status) error {
	if len(st.Groups) != len(s.rig.Addresses) {
		return fmt.Errorf("%d groups, not %d", len(st.Groups), len(s.rig.Addresses))
	}
	for _, g := range st.Groups {
		best := s.cluster.Nodes[0].Name
		if s.rig.Setup.Spread {
			i, err := strconv.Atoi(strings.TrimPrefix(g.Name, "V"))
			if err != nil {
				return fmt.Errorf("group %q", g.Name)
			}
			best = s.node(s.rig.bestFor(i - 1)).Name
		}
		if g.Owner != best || g.Voters != st.Cluster.Voters {
			return fmt.Errorf("group %s: owner %q, not %s, %d voters: %s", g.Name, g.Owner, best, g.Voters, g.Why)
		}
	}
	return nil
}

func (s *raftvip) Kill(h *netlab.Host) error   { return s.node(h).Kill() }
func (s *raftvip) Start(h *netlab.Host) error  { return s.node(h).Start() }
func (s *raftvip) Freeze(h *netlab.Host) error { return s.node(h).Daemon().Stop() }
func (s *raftvip) Thaw(h *netlab.Host) error   { return s.node(h).Daemon().Cont() }
func (s *raftvip) Pids(h *netlab.Host) []int   { return s.node(h).Daemon().Tree() }

func (s *raftvip) Term(h *netlab.Host) error {
	_, err := s.node(h).Stop()
	return err
}

// Refound stops a single node and prepares a new cluster on it, for Start.
func (s *raftvip) Refound(ctx context.Context, h *netlab.Host) error {
	n := s.node(h)
	if err := errors.Join(s.Term(h), os.RemoveAll(n.DataDir)); err != nil {
		return err
	}
	_, err := n.Must(ctx, "init", "--name", n.Name, "--force")
	return err
}

// write writes the node's file.
func (s *raftvip) write(h *netlab.Host, priority int) error {
	n := s.node(h)
	var err error
	n.Config, err = n.WriteFile("raftvip.conf", s.product.config(s.rig, h, priority, s.tiebreak))
	return err
}

func (s *raftvip) Break(h *netlab.Host) error { return s.rig.breakCheck(h) }
func (s *raftvip) Mend(h *netlab.Host) error  { return s.rig.mendCheck(h) }

// Demote is `raftvip reload` with another priority in the file, as is Promote.
func (s *raftvip) Demote(ctx context.Context, h *netlab.Host) error {
	return s.reload(ctx, h, demoted)
}

func (s *raftvip) Promote(ctx context.Context, h *netlab.Host) error {
	return s.reload(ctx, h, s.product.priority(s.rig.index(h)))
}

func (s *raftvip) reload(ctx context.Context, h *netlab.Host, priority int) error {
	if !s.product.Ranked {
		return errors.New("its file has no priority")
	}
	return s.reread(ctx, h, priority)
}

// reread writes the node's file anew and has the daemon read it.
func (s *raftvip) reread(ctx context.Context, h *netlab.Host, priority int) error {
	if err := s.write(h, priority); err != nil {
		return err
	}
	var out api.ReloadResult
	return api.NewClient(s.node(h).Socket).Call(ctx, api.PathReload, api.ReloadRequest{}, &out)
}

// Retime is `raftvip reload` of a file with another heartbeat_timeout. It
// returns when all nodes have it, or the longer one that a guard needs.
func (s *raftvip) Retime(ctx context.Context, h *netlab.Host, d time.Duration) error {
	s.product.Heartbeat = d
	if err := s.reread(ctx, h, s.product.priority(s.rig.index(h))); err != nil {
		return err
	}
	want := d
	if s.product.Guard == "lifetime" {
		want = max(d, s.detection)
	}
	return waitFor(ctx, time.Minute, "the heartbeat timeout to be settled", func() error {
		for _, n := range s.cluster.Nodes {
			st, err := s.status(ctx, n)
			if err != nil {
				return err
			}
			if got := seconds(st.Cluster.HeartbeatTimeout); (got - want).Abs() > time.Millisecond {
				return fmt.Errorf("%s: heartbeat timeout %v, want %v", n.Name, got, want)
			}
		}
		return nil
	})
}

// Drain is `raftvip drain`, Undrain `raftvip undrain`.
func (s *raftvip) Drain(ctx context.Context, h *netlab.Host) error { return s.drain(ctx, h, true) }

func (s *raftvip) Undrain(ctx context.Context, h *netlab.Host) error { return s.drain(ctx, h, false) }

func (s *raftvip) drain(ctx context.Context, h *netlab.Host, on bool) error {
	var out api.Done
	return api.NewClient(s.node(h).Socket).Call(ctx, api.PathDrain, api.DrainRequest{Node: s.node(h).Name, Drained: on}, &out)
}

// Election is Raft's term: each election, and nothing else, makes a new one.
func (s *raftvip) Election(ctx context.Context, h *netlab.Host) (uint64, error) {
	st, err := s.status(ctx, s.node(h))
	return st.Cluster.Term, err
}

// Best is the one with the highest priority; they fall from the first node on.
func (s *raftvip) Best(without *netlab.Host) *netlab.Host {
	if others := s.rig.Others(without); s.product.Ranked && len(others) > 0 {
		return others[0]
	}
	return nil
}

// Move is `raftvip transfer`. That it is refused, as by voters that do not answer
// in time, is a possible outcome and no failure: the owner stays.
func (s *raftvip) Move(ctx context.Context, owner *netlab.Host) (func(context.Context) error, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	err := s.transfer(ctx, owner, "")
	if err != nil && ctx.Err() == nil && !errors.Is(err, api.ErrNoDaemon) {
		err = fmt.Errorf("%w: %w", ErrRefused, err) // some of several groups may have moved
	}
	if !s.product.Ranked {
		return nil, err
	}
	// An operator's move stays until the operator moves again.
	return func(ctx context.Context) error { return s.transfer(ctx, owner, s.node(owner).Name) }, err
}

// transfer moves what a host has, with separate owners each of its groups.
func (s *raftvip) transfer(ctx context.Context, at *netlab.Host, to string) error {
	groups := []string{""}
	if s.rig.Setup.Separate {
		st, err := s.status(ctx, s.node(at))
		if err != nil {
			return err
		}
		groups = nil
		for _, g := range st.Groups {
			if g.Owner != to {
				groups = append(groups, g.Name)
			}
		}
		if st.Cluster.Leader == s.node(at).Name && to == "" {
			groups = append(groups, "default") // which has no address, and leads the cluster
		}
	}
	for _, g := range groups {
		var out api.TransferResult
		if err := api.NewClient(s.node(at).Socket).Call(ctx, api.PathTransfer, api.TransferRequest{Group: g, Node: to}, &out); err != nil {
			return err
		}
	}
	return nil
}

// ErrRefused: the product declined a planned move.
var ErrRefused = errors.New("planned move refused")
