//go:build nightly

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	providerPort                   = 8080
	providerUser, providerPassword = "customer", "secret"
)

// A slowMode has the limits of a real provider. The counts apply to the time since slowDown, and include refused requests.
type slowMode struct {
	takes        time.Duration
	moves, reads int
}

// robotLimits returns the hourly limits of Hetzner's Robot, with that time for a move.
func robotLimits(takes time.Duration) slowMode { return slowMode{takes: takes, moves: 50, reads: 100} }

// A hostingProvider routes the failover address. Its API has the form of Hetzner's Robot, and a read shows the old server until a move has ended.
// It obeys every request until slowDown.
type hostingProvider struct {
	site *hostedSite
	// takes is the duration of a move.
	takes atomic.Int64
	fails atomic.Bool
	// ended cuts a move short at the end of the test.
	ended    chan struct{}
	requests sync.WaitGroup

	mu     sync.Mutex
	active string
	moves  []string
	// left is what remains of the limits, or nil.
	left *slowMode
	// moving counts the moves under way, and asked the requests for one.
	moving, asked int
	failedLogins  int
}

func (s *hostedSite) startProvider() {
	p := &hostingProvider{site: s, ended: make(chan struct{})}
	p.takes.Store(int64(time.Second))
	s.provider = p
	var listener net.Listener
	must(s.t, s.router.Do(func() (err error) {
		listener, err = net.Listen("tcp", fmt.Sprint(":", providerPort))
		return err
	}))
	server := &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
	p.requests.Go(func() { _ = server.Serve(listener) }) // until Close
	s.t.Cleanup(func() {
		close(p.ended)
		must(s.t, server.Close())
		p.requests.Wait()
	})
}

// giveAccount writes the two files that the hooks read.
func (p *hostingProvider) giveAccount(server int) {
	s := p.site
	m, api := s.machines[server], netip.AddrPortFrom(s.gateways[server], providerPort)
	must(s.t, m.WriteFile("/etc/failover.env", fmt.Sprintf("API=http://%v/failover/%v\nSERVER=%v\n", api, s.failover, s.servers[server]), 0o644))
	must(s.t, m.WriteFile("/etc/failover.netrc", fmt.Sprintf("default login %s password %s\n", providerUser, providerPassword), 0o644))
}

// slowDown has the provider refuse a needless move, one during another move, and requests beyond the limits. Each call begins a new hour.
func (p *hostingProvider) slowDown(mode slowMode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.takes.Store(int64(mode.takes))
	p.left, p.asked = &mode, 0
}

// A refusal is an error of the API. The zero value is none.
type refusal struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
}

func (p *hostingProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	to, refused := p.admit(r)
	if to != "" {
		refused = p.move(to)
	}
	w.Header().Set("Content-Type", "application/json")
	var answer any = map[string]refusal{"error": refused}
	if refused.Status != 0 {
		w.WriteHeader(refused.Status)
	} else {
		answer = map[string]map[string]netip.Addr{"failover": {"ip": p.site.failover, "active_server_ip": p.site.serverAddr(p.deliversTo())}}
	}
	_ = json.NewEncoder(w).Encode(answer) // the hook may have been killed
}

// admit returns the server to which a move begins, or "".
func (p *hostingProvider) admit(r *http.Request) (to string, _ refusal) {
	wanted := r.FormValue("active_server_ip")
	server := slices.IndexFunc(p.site.servers[:], func(a netip.Addr) bool { return a.String() == wanted })
	user, password, _ := r.BasicAuth()
	isMove := r.Method == http.MethodPost
	p.mu.Lock()
	defer p.mu.Unlock()
	if isMove {
		p.asked++
	}
	switch {
	case p.fails.Load():
		return "", refusal{http.StatusServiceUnavailable, "SERVICE_UNAVAILABLE"}
	case p.failedLogins >= 3:
		return "", refusal{http.StatusForbidden, "FORBIDDEN"}
	case user != providerUser || password != providerPassword:
		p.failedLogins++
		return "", refusal{http.StatusUnauthorized, "UNAUTHORIZED"}
	case p.left != nil && !p.left.spend(isMove):
		return "", refusal{http.StatusForbidden, "RATE_LIMIT_EXCEEDED"}
	case !isMove:
		return "", refusal{}
	case server < 0:
		return "", refusal{http.StatusNotFound, "FAILOVER_NEW_SERVER_NOT_FOUND"}
	case p.left != nil && p.moving > 0:
		return "", refusal{http.StatusConflict, "FAILOVER_LOCKED"}
	case p.left != nil && p.active == p.site.machines[server].Name:
		return "", refusal{http.StatusConflict, "FAILOVER_ALREADY_ROUTED"}
	}
	p.moving++
	p.requests.Add(1)
	return p.site.machines[server].Name, refusal{}
}

// spend reports whether a request is within the limits.
func (m *slowMode) spend(isMove bool) bool {
	left := &m.reads
	if isMove {
		left = &m.moves
	}
	*left--
	return *left >= 0
}

// move ends an admitted move, whatever becomes of the sender of its request.
func (p *hostingProvider) move(to string) (failure refusal) {
	defer p.requests.Done()
	failure = refusal{http.StatusInternalServerError, "FAILOVER_FAILED"}
	select {
	case <-time.After(time.Duration(p.takes.Load())):
		if p.deliver(to) == nil {
			failure = refusal{}
		}
	case <-p.ended:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.moving--
	return failure
}

// serverAddr returns the zero value for another name.
func (s *hostedSite) serverAddr(name string) netip.Addr {
	return map[string]netip.Addr{s.lb1.Name: s.servers[0], s.lb2.Name: s.servers[1]}[name]
}

func (p *hostingProvider) deliver(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active, p.moves = name, append(p.moves, name)
	s := p.site
	_, err := s.router.Exec(s.ctx, "ip", "route", "replace", s.failover.String(), "via", s.serverAddr(name).String())
	return err
}

func (p *hostingProvider) deliversTo() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.active
}

// load returns the number of moves under way, and that of the requests for a move since slowDown.
func (p *hostingProvider) load() (moving, asked int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.moving, p.asked
}

// takeMoves returns the servers of the moves that have ended since the last call.
func (p *hostingProvider) takeMoves() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { p.moves = nil }()
	return strings.Join(p.moves, " ")
}

func TestHostedRecipeHookMeetsEachAnswer(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	exits := func(when string, m *netlab.Machine, want int) {
		t.Helper()
		must(t, m.WriteFile(hookPath, recipeHook(t), 0o755))
		if got := get[netlab.Output](t)(m.Run(s.ctx, hookPath)); got.Code != want {
			t.Errorf("%s, the hook ends with %v, want the status %d", when, got, want)
		}
	}
	s.provider.slowDown(slowMode{takes: 5 * time.Second, moves: 4, reads: 100})
	exits("after a move", s.lb1, 0)
	exits("if the address is already routed", s.lb1, 0)

	must(t, s.lb2.WriteFile(hookPath, recipeHook(t), 0o755))
	s.run(s.lb2, "timeout 2 "+hookPath+" || true")
	s.says(s.lb1, `. /etc/failover.env; curl -s --netrc-file /etc/failover.netrc "$API"`, `"active_server_ip":"192.0.2.11"`)
	exits("during a move to the peer", s.lb1, 75)
	exits("beyond the rate limit", s.lb1, 75)
	s.eventually("the move of the killed hook", func() error {
		if to := s.provider.deliversTo(); to != s.lb2.Name {
			return fmt.Errorf("the provider delivers to %s", to)
		}
		return nil
	})

	s.provider.fails.Store(true)
	exits("during maintenance", s.lb1, 75)
	s.provider.fails.Store(false)
	s.provider.slowDown(robotLimits(time.Second))
	repair, repaired := s.cutUplink(s.lb1), make(chan struct{})
	time.AfterFunc(8*time.Second, func() { defer close(repaired); repair() })
	exits("without a network", s.lb1, 75)
	<-repaired
	if _, asked := s.provider.load(); asked > 0 {
		t.Errorf("the hook has asked for %d moves when its network returned", asked)
	}
	s.run(s.lb1, "sed -i s/secret/wrong/ /etc/failover.netrc; ip neigh flush all")
	for range 3 {
		exits("with a wrong password", s.lb1, 1)
	}
	s.run(s.lb1, "sed -i s/wrong/secret/ /etc/failover.netrc")
	exits("with the corrected password", s.lb1, 0)
}
