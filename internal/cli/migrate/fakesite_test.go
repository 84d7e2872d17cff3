package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/slips"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// masterDown is how long the model's keepalived waits for a silent master.
const masterDown = 3600 * time.Millisecond

// A fakeSite joins fakeHosts by a model of VRRP and of clusters. A lower number means a higher priority.
type fakeSite struct {
	t        *testing.T
	machines []*siteMachine
	// noPreempt keeps a master until a cluster takes over for a joining machine.
	noPreempt bool
	// electing orders the command and its listener, which both bring master up to date.
	electing sync.Mutex
	// master is the VRRP master, or nil. vacantSince is when the last one fell silent.
	master      *siteMachine
	vacantSince time.Time
	// deaf hides all advertisements from the watch.
	deaf bool
	// rashEnds counts how often a cluster has turned VRRP off while another router ran.
	rashEnds int
}

type siteMachine struct {
	*fakeHost
	site    *fakeSite
	number  int
	cluster *fakeCluster
	// votes is true once its daemon has run in its cluster, and heard is the last other master that the daemon has heard.
	votes bool
	heard *siteMachine
}

type fakeCluster struct {
	members []*siteMachine
	vrrp    bool
	// tokens has the expiry of each unused token, by its text.
	tokens map[string]time.Time
}

// onSite runs a test in virtual time. more are further lines of the instance.
func onSite(t *testing.T, name string, layout slips.Layout, more string, test func(*testing.T, *fakeSite)) {
	var roots []string
	for range layout.Machines {
		roots = append(roots, t.TempDir())
	}
	t.Run(name, func(t *testing.T) {
		t.Parallel() // most of its real time is spent in fsync
		testutil.Synctest(t, func(t *testing.T) {
			s := &fakeSite{t: t, noPreempt: strings.Contains(more, "nopreempt")}
			peers := ""
			for i, root := range roots {
				h := &fakeHost{t: t, root: root, old: fakeUnit{true, true}, properties: map[string]string{}}
				h.inPlace = !layout.Moves
				s.machines = append(s.machines, &siteMachine{fakeHost: h, site: s, number: i})
				peers += s.machines[i].address().String() + "\n"
			}
			if layout.Unicast {
				more += "unicast_peer {\n" + peers + "}\n"
			}
			for _, m := range s.machines {
				testutil.Must(t, os.MkdirAll(m.Path(unitDir), 0o755))
				m.write(oldFile, strings.Replace(instance, "lo\n", "lo\n"+more, 1))
			}
			s.master = s.machines[0]
			test(t, s)
		})
	})
}

func (m *siteMachine) address() netip.Addr {
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(11 + m.number)})
}

func (m *siteMachine) name() string { return fmt.Sprint("lb", 1+m.number) }

func (m *siteMachine) runs() bool { return m.own.active && m.cluster != nil }

// owner returns the running member with the best priority, or nil. A passive or drained one comes last.
func (c *fakeCluster) owner() (best *siteMachine) {
	rank := func(m *siteMachine) int {
		if m.passive || m.drained {
			return len(m.site.machines) + m.number
		}
		return m.number
	}
	for _, m := range c.members {
		if m.runs() && (best == nil || rank(m) < rank(best)) {
			best = m
		}
	}
	return best
}

func (m *siteMachine) owns() bool { return m.runs() && !m.passive && m.cluster.owner() == m }

func (m *siteMachine) speaksVRRP() bool { return m.old.active || m.owns() && m.cluster.vrrp }

func (m *siteMachine) takesOver() bool {
	return m.owns() && m.cluster.vrrp && slices.ContainsFunc(m.cluster.members, func(o *siteMachine) bool { return !o.votes && !o.drained })
}

// elect brings the VRRP master up to date, and returns it.
func (s *fakeSite) elect() *siteMachine {
	s.electing.Lock()
	defer s.electing.Unlock()
	routers := slices.DeleteFunc(slices.Clone(s.machines), func(m *siteMachine) bool { return !m.speaksVRRP() })
	if old := s.master; old != nil && !old.speaksVRRP() {
		s.master, s.vacantSince = nil, time.Now()
		if old.runs() && old.cluster.vrrp {
			s.master = old.cluster.owner()
		}
	}
	switch taker := slices.IndexFunc(routers, (*siteMachine).takesOver); {
	case taker >= 0:
		s.master = routers[taker]
	case len(routers) == 0:
	case s.master != nil && !s.noPreempt, s.master == nil && (routers[0].runs() || time.Since(s.vacantSince) >= masterDown):
		s.master = routers[0]
	}
	for _, m := range s.machines {
		if m.runs() && m.cluster.vrrp && s.master != nil && s.master != m {
			m.heard = s.master
		}
	}
	return s.master
}

func (m *siteMachine) answers() bool {
	return m.site.elect() == m || m.owns() && !m.cluster.vrrp
}

func (m *siteMachine) Addresses() ([]netip.Addr, error) {
	if m.answers() {
		return []netip.Addr{m.address(), virtualIP.Addr()}, nil
	}
	return []netip.Addr{m.address()}, nil
}

func (m *siteMachine) Answered(context.Context, string, netip.Addr) (bool, error) {
	return slices.ContainsFunc(m.site.Answering(), func(n int) bool { return n != m.number }), nil
}

func (m *siteMachine) HearMaster(ctx context.Context, _ []*config.Instance, ignore func(netip.Addr) bool) (netip.Addr, error) {
	for wait.Sleep(ctx, poll) == nil {
		if master := m.site.elect(); master != nil && !m.site.deaf && !ignore(master.address()) {
			return master.address(), nil
		}
	}
	return netip.Addr{}, nil
}

func (m *siteMachine) Listen(ctx context.Context, instances []*config.Instance, heard func(Packet)) error {
	for pause := poll / 2; wait.Sleep(ctx, pause) == nil; pause = poll { // the command reads the site at each whole poll
		if master := m.site.elect(); master != nil {
			heard(advertOf(m.t, instances[0], master.address(), master == m))
		}
	}
	return nil
}

func (m *siteMachine) systemctl(ctx context.Context, args ...string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	m.serves = m.answers()
	out, err := m.fakeHost.systemctl(ctx, args...)
	m.votes = m.votes || m.runs()
	m.site.elect()
	return out, err
}

func (m *siteMachine) enrol(ctx context.Context, o Options, token string, drained bool, talk io.Writer) error {
	c := &fakeCluster{vrrp: true, tokens: map[string]time.Time{}}
	if o.Peer != "" {
		fmt.Fprintf(talk, "asking %s ...\n", o.Peer)
		peer := m.site.machines[m.site.MachineAt(hostOf(o.Peer))]
		if !peer.runs() {
			return syscall.ECONNREFUSED
		}
		c = peer.cluster
		switch expires, known := c.tokens[token]; {
		case ctx.Err() != nil:
			return ctx.Err()
		case !known:
			return state.Refuse(state.CodeWrongToken, "token create", "the token is used up")
		case time.Now().After(expires):
			return state.Refuse(state.CodeExpiredToken, "token create", "the token has expired")
		}
		delete(c.tokens, token)
	}
	m.write(identity, "{}")
	m.drained, m.leads = drained && o.Peer != "", false
	m.cluster, m.votes, m.heard, c.members = c, false, nil, append(c.members, m)
	return nil
}

func (m *siteMachine) call(ctx context.Context, path string, in, out any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !m.runs() {
		return errors.New("the daemon is not running")
	}
	c := m.cluster
	defer m.site.elect()
	if answered, err := m.callInPlace(in); answered {
		return err
	}
	switch path {
	case api.PathStatus:
		*out.(*api.Status) = m.status()
	case api.PathToken:
		out.(*api.Token).Text = c.newToken(in.(api.TokenRequest).TTL)
	case api.PathTokens:
		for text := range c.tokens {
			token, err := pki.ParseToken(text)
			testutil.Must(m.t, err)
			*out.(*[]api.Token) = append(*out.(*[]api.Token), api.Token{ID: token.ID})
		}
	case api.PathLeave:
		c.members, m.cluster = slices.DeleteFunc(c.members, func(o *siteMachine) bool { return o == m }), nil
	case api.PathReload:
		c.vrrp = in.(api.ReloadRequest).Stage.SpeaksVRRP()
		if !c.vrrp && slices.ContainsFunc(m.site.machines, (*siteMachine).speaksVRRP) {
			m.site.rashEnds++
		}
	default:
		return fmt.Errorf("unexpected request to %s", path)
	}
	return nil
}

func (c *fakeCluster) newToken(ttl time.Duration) string {
	text := pki.NewToken(new(pki.Authority)).Text()
	c.tokens[text] = time.Now().Add(ttl)
	return text
}

func (m *siteMachine) status() (st api.Status) {
	defer m.describePlace(&st)
	c, address := m.cluster, api.Address{Prefix: virtualIP, Instance: "V", State: "absent"}
	if m.answers() {
		address.State = "present"
	}
	st.Node.ID, st.Node.Name, st.Node.Address = m.name(), m.name(), m.address().String()+":7355"
	st.Cluster.Leader, st.Config.File = c.owner().name(), configfile.MigratedPath
	st.Groups = []api.Group{{Name: "main", Owner: c.owner().name(), Addresses: []api.Address{address}}}
	master := m.site.master
	for _, o := range c.members {
		n := api.Node{ID: o.name(), Name: o.name(), Address: o.address().String() + ":7355", Role: "joining", Alive: o.runs(), Eligible: o.runs()}
		if o.votes {
			n.Role = "voter"
		}
		if o.owns() && !c.vrrp && master != nil {
			n.Claims = []api.Claim{{Address: virtualIP.Addr(), MAC: "02:00:00:00:00:0" + fmt.Sprint(1+master.number), Last: time.Now()}}
		}
		st.Nodes = append(st.Nodes, n)
	}
	if !c.vrrp {
		return st
	}
	v := api.VirtualRouter{Instance: "V", AdvertInt: 1, Source: m.address(), Up: master == m}
	isMember := func(o *siteMachine) bool { return o.cluster == c && o.votes }
	if master != nil && master != m {
		v.Master = (&api.VRRPMaster{Address: master.address()})
		if isMember(master) {
			v.Master.Node = master.name()
		}
	}
	if m.heard != nil && !isMember(m.heard) {
		v.LastMaster = &api.VRRPMaster{Address: m.heard.address()}
	}
	st.VRRP = []api.VirtualRouter{v}
	return st
}

// A terminal collects both streams, and sends Ctrl-C when a text appears.
type terminal struct {
	strings.Builder
	at     string
	cancel func()
}

func (w *terminal) Write(p []byte) (int, error) {
	if w.at != "" && strings.Contains(string(p), w.at) {
		w.cancel()
	}
	return w.Builder.Write(p)
}

func (s *fakeSite) Run(machine int, line string) slips.Result { return s.Interrupt(machine, line, "") }

func (s *fakeSite) Interrupt(machine int, line, text string) slips.Result {
	if line == "" {
		s.t.Fatalf("no line has been printed for machine %d", machine)
	}
	words, m := strings.Fields(line), s.machines[machine]
	has := func(flag string) bool { return slices.Contains(words, flag) }
	o := Options{Force: has("--force"), KeepVRRP: has("--keep-vrrp"), Finish: has("--finish")}
	if words[0] == "echo" {
		o.Token, o.Peer = words[1], words[5]
		if !has("--token-file") {
			return slips.Result{Text: "error: --token-file is missing", Failed: true} // package cli reads the flags
		}
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	w := &terminal{at: text, cancel: cancel}
	migration := &Migration{Options: o, Host: m, Out: w, Progress: w, Call: m.call, Systemctl: m.systemctl,
		Enrol:          func(ctx context.Context, token string, drained bool) error { return m.enrol(ctx, o, token, drained, w) },
		ChooseTiebreak: func(ctx context.Context) error { return ctx.Err() }}
	command := migration.Run
	if has("--undo") {
		command = migration.Undo
	}
	err := command(ctx)
	if err != nil {
		fmt.Fprintf(w, "error: %s\nhint: %s\n", err, api.HintOf(err))
	}
	return slips.Result{Text: w.String(), Failed: err != nil}
}

func (s *fakeSite) Expired(_ int, line string) string {
	time.Sleep(time.Hour + time.Second)
	return line
}

func (s *fakeSite) MachineAt(address string) int {
	return slices.IndexFunc(s.machines, func(m *siteMachine) bool { return m.address().String() == address })
}

func (s *fakeSite) numbers(holds func(*siteMachine) bool) (all []int) {
	for _, m := range s.machines {
		if holds(m) {
			all = append(all, m.number)
		}
	}
	return all
}

func (s *fakeSite) Answering() []int { return s.numbers((*siteMachine).answers) }

func (s *fakeSite) Keepaliveds() []int {
	return s.numbers(func(m *siteMachine) bool { return m.old != fakeUnit{} })
}

func (s *fakeSite) Voters(machine int) int {
	return len(s.numbers(func(m *siteMachine) bool { return m.votes && m.cluster == s.machines[machine].cluster }))
}
