package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// historyWithin is how long the history of every node may take to become complete.
const historyWithin = 15 * time.Second

// A truthWatch collects an account.
type truthWatch struct {
	*fleet
	nodes []*netlab.Machine
	stop  func()

	mu sync.Mutex
	account
}

// destinations returns the host to which the client's packets go, for each virtual address.
type destinations func() map[netip.Addr]*netlab.Host

// watchTruth samples the status of the nodes that run, and where the client's packets go.
func (f *fleet) watchTruth(nodes []*netlab.Machine, where destinations) *truthWatch {
	w := &truthWatch{fleet: f, nodes: nodes, account: account{began: time.Now(), inCloud: f.hasProvider}}
	w.verdicts, w.starts = make(map[string][]saidVerdict), make(map[string][]time.Duration)
	last := where()
	stops := []func(){repeatUntil(2*requestEvery, func() { w.noteArrivals(last, where) })}
	for _, m := range nodes {
		stops = append(stops, repeatUntil(statusEvery, func() { w.sample(m) }))
	}
	w.stop = func() {
		for _, stop := range stops {
			stop()
		}
	}
	return w
}

// inNeighbourCache implements destinations on a LAN.
func (f *fleet) inNeighbourCache() map[netip.Addr]*netlab.Host {
	var entries []netlink.Neigh
	err := f.lab.Client(0).Do(func() (err error) { entries, err = netlink.NeighList(0, netlink.FAMILY_V4); return err })
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		f.t.Errorf("read the client's neighbours: %v", err)
	}
	all := make(map[netip.Addr]*netlab.Host)
	for _, n := range entries {
		if ip, ok := netip.AddrFromSlice(n.IP); ok && len(n.HardwareAddr) > 0 {
			all[ip] = f.lab.HostByMAC(n.HardwareAddr)
		}
	}
	return all
}

func (w *truthWatch) noteArrivals(last map[netip.Addr]*netlab.Host, where destinations) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := where()
	for _, m := range w.nodes {
		arrived := false // the addresses of one group share an entry
		for ip, host := range now {
			if host == m.Host {
				arrived, last[ip] = arrived || last[ip] != nil && last[ip] != host, host
			}
		}
		if arrived {
			w.arrivals = append(w.arrivals, arrival{time.Since(w.began), m.Name})
		}
	}
}

// askDaemon makes the request of a command. A process for each sample would starve the clients.
func askDaemon[Out any](ctx context.Context, m *netlab.Machine, path string) (out Out, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusLag)
	defer cancel()
	err = api.NewClientOver(closingDialer{ctx}, m.Path(configfile.DefaultSocket)).Call(ctx, path, struct{}{}, &out)
	return out, err
}

// A closingDialer's connections end with a context, as those of a command end with its process.
type closingDialer struct{ until context.Context }

func (d closingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		context.AfterFunc(d.until, func() { conn.Close() })
	}
	return conn, err
}

func (w *truthWatch) sample(m *netlab.Machine) {
	asked := time.Since(w.began)
	st, err := askDaemon[api.Status](w.ctx, m, api.PathStatus)
	if err != nil {
		st.Health = noDaemon
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.verdicts[m.Name] = append(w.verdicts[m.Name], saidVerdict{period{asked, time.Since(w.began)}, st.Health})
	w.noteStart(m)
	for _, n := range st.Nodes {
		w.checked = w.checked || slices.ContainsFunc(n.Services, api.Service.ShowsAnswers)
	}
}

// noteStart takes the start of a daemon from its socket, which each daemon makes anew.
func (w *truthWatch) noteStart(m *netlab.Machine) {
	socket, err := os.Stat(m.Path(configfile.DefaultSocket))
	if err != nil {
		return // no daemon runs, as the verdict says
	}
	if at := socket.ModTime().Sub(w.began); at > 0 && !slices.Contains(w.starts[m.Name], at) {
		w.starts[m.Name] = append(w.starts[m.Name], at)
	}
}

// recording returns a client's request that also adds its result to the account.
func (w *truthWatch) recording(request func() error) func() error {
	return func() error {
		r := requestResult{at: time.Since(w.began)}
		r.err = request()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requests = append(w.requests, r)
		return r.err
	}
}

// blindFor declares that raftvip cannot know of an outage for a time, which begins after a delay.
func (w *truthWatch) blindFor(spot blindSpot, after, lasts time.Duration) {
	from := time.Since(w.began) + after
	w.blind = append(w.blind, blindPeriod{period{from, from + lasts}, spot})
}

// judge ends the watch and reads the histories. The client must have ended, and a daemon must run.
func (w *truthWatch) judge() error {
	w.stop()
	slices.SortFunc(w.requests, func(a, b requestResult) int { return cmp.Compare(a.at, b.at) })
	incomplete := func() bool {
		return len(w.history) == 0 || slices.ContainsFunc(w.untruthsOfHistory(), func(u untruth) bool { return u.excuse == "" })
	}
	unread := w.readHistories()
	for end := time.Now().Add(historyWithin); incomplete() && time.Now().Before(end); unread = w.readHistories() {
		time.Sleep(statusEvery)
	}
	if len(w.history) == 0 {
		return fmt.Errorf("no node has a history: %w", unread)
	}
	if w.truth == nil {
		w.truth = new(truthTally)
		w.t.Cleanup(func() { w.t.Log(w.truth) })
	}
	if err := w.truth.judge(w.account); err != nil {
		return fmt.Errorf("%w\n%s", err, w.timeline())
	}
	return nil
}

func (w *truthWatch) readHistories() (unread error) {
	w.history = make(map[string][]api.Move)
	for _, m := range w.nodes {
		moves, err := askDaemon[[]api.Move](w.ctx, m, api.PathHistory)
		if unread = errors.Join(unread, err); err == nil {
			w.history[m.Name] = w.withNames(moves)
		}
	}
	return unread
}

// withNames names the machines that a history knows only as VRRP routers.
func (w *truthWatch) withNames(moves []api.Move) []api.Move {
	for _, m := range w.nodes {
		for i := range moves {
			if moves[i].To == m.Host.Addr4(netlab.Front).String() {
				moves[i].To = m.Name
			}
		}
	}
	return moves
}

// timeline shows an account to the reader of a failure.
func (a account) timeline() string {
	text := fmt.Sprintf("truth| since %s, no service %v", a.began.UTC().Format("15:04:05.000"), a.gaps())
	for _, node := range slices.Sorted(maps.Keys(a.verdicts)) {
		for _, v := range slices.CompactFunc(slices.Clone(a.verdicts[node]), func(a, b saidVerdict) bool { return a.Reason == b.Reason }) {
			text += fmt.Sprintf("\ntruth| %5.1f s status of %s: %v", v.from.Seconds(), node, v.Health)
		}
		for _, m := range a.history[node] {
			if at := m.At.Sub(a.began); at > -entryLags {
				text += fmt.Sprintf("\ntruth| %5.1f s history of %s: %q to %q, gap %.3f to %.3f s, %.1f s beside it: %s",
					at.Seconds(), node, m.From, m.To, m.GapLeast, m.Gap, m.Failing+max(m.Hooks, m.Delivery), m.Reason)
			}
		}
	}
	return text
}

// judgeTruth judges a watch, unless the site has ended up under another manager.
func (s *site) judgeTruth(w *truthWatch) error {
	if s.manager != byRaftvip {
		return nil
	}
	return w.judge()
}

// watchEpisode begins to watch an episode whose incidents count from slowRequest on. It returns the day's clients, of
// which the least patient one records.
func (d *day) watchEpisode(e episode) (*truthWatch, []dayClient) {
	w, clients := d.watchTruth(d.pair, d.destinations()), d.clients()
	clients[0].request = w.recording(clients[0].request)
	w.harmless = !slices.ContainsFunc(e, func(in incident) bool { return in.dayEvent != reloadDaemon })
	unseen := map[*dayEvent]time.Duration{loseBackend: backendLostFor, slowBackend: eventLasts, fillFrontend: eventLasts}
	for _, in := range e {
		if lasts, is := unseen[in.dayEvent]; is && !d.server.checks {
			w.blindFor(untrackedFault, slowRequest+in.at, lasts+statusLag) // the proxy needs time to recover
		}
	}
	return w, clients
}
