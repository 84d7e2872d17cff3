package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/yamux"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/vip"
)

const nodePort, pagePort, probePort = 7355, 9650, 61000

// An attack is many attackers of each node that do the same again and again.
type attack struct {
	name      string
	attackers int
	// once returns an error if it has not reached what it is aimed at.
	once func(context.Context, *Node) error
}

// A door is a way to connect to a node.
type door func(context.Context, *Node) (net.Conn, error)

// overTCP connects to a port, with TLS unless config is nil, from the sources in turn if any are given.
func overTCP(from *netlab.Host, port uint16, config *tls.Config, sources ...netip.Addr) door {
	var turn atomic.Int64
	return func(ctx context.Context, n *Node) (conn net.Conn, err error) {
		var d net.Dialer
		if len(sources) > 0 {
			d.LocalAddr = &net.TCPAddr{IP: sources[int(turn.Add(1))%len(sources)].AsSlice()}
		}
		if err := from.Do(func() error {
			conn, err = d.DialContext(ctx, "tcp", netip.AddrPortFrom(n.Host.Addr4(netlab.Front), port).String())
			return err
		}); err != nil {
			return nil, err
		}
		_ = conn.(*net.TCPConn).SetLinger(0) // else the attacker runs out of ports
		if config == nil {
			return conn, nil
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secured, nil
	}
}

// streams opens streams in one session with each node, because a member's third session would close its first.
func (d door) streams(t *testing.T) door {
	var mu sync.Mutex
	sessions := make(map[*Node]*yamux.Session)
	config := yamux.DefaultConfig()
	config.LogOutput = io.Discard
	return func(ctx context.Context, n *Node) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if s := sessions[n]; s == nil || s.IsClosed() {
			conn, err := d(ctx, n)
			if err != nil {
				return nil, err
			}
			if s, err = yamux.Client(conn, config); err != nil {
				return nil, err
			}
			t.Cleanup(func() { s.Close() })
			sessions[n] = s
		}
		return sessions[n].Open()
	}
}

// asUser connects to the control socket as a user without privileges.
func asUser(ctx context.Context, n *Node) (conn net.Conn, err error) {
	const uid, keep = 5000, ^uintptr(0)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	// The bare system call changes this thread alone.
	if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, keep, uid, keep); errno != 0 {
		return nil, errno
	}
	defer syscall.RawSyscall(syscall.SYS_SETRESUID, keep, 0, keep)
	return new(net.Dialer).DialContext(ctx, "unix", n.Socket)
}

// sends connects, writes, and waits until the daemon closes the connection. It has missed its aim
// unless the daemon's answer has the words that are wanted. A TLS alert is an answer only to
// those who want it: in TLS 1.3 it is how a client learns that its certificate is refused.
func (d door) sends(text, want string) func(context.Context, *Node) error {
	const alert = "remote error: tls"
	payload := []byte(text)
	return func(ctx context.Context, n *Node) error {
		conn, err := d(ctx, n)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()); conn.Close() })()
		if _, isStream := conn.(*yamux.Stream); isStream { // a stream that the daemon has closed blocks its writer
			var writing sync.WaitGroup
			defer writing.Wait()
			defer conn.SetWriteDeadline(time.Unix(1, 0))
			writing.Go(func() { _, _ = conn.Write(payload) })
		} else {
			_, _ = conn.Write(payload) // the daemon may answer before it has read all
		}
		answer, err := io.ReadAll(io.LimitReader(conn, 1024))
		if err == nil {
			_, err = io.Copy(io.Discard, conn)
		}
		got := fmt.Sprintf("%s, %v", answer, err)
		if !strings.Contains(got, want) || strings.Contains(got, alert) && !strings.Contains(want, "tls") {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	}
}

// hangsUp connects and closes at once, as a load balancer's health check does.
func (d door) hangsUp(ctx context.Context, n *Node) error {
	conn, err := d(ctx, n)
	if err != nil {
		return err
	}
	return conn.Close()
}

// post is an HTTP request that announces so many bytes more than it has.
func post(path, body string, withheld int) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", path, len(body)+withheld, body)
}

var (
	noise      = strings.Repeat("\xff\x00\x16\x03", 4096)
	megabyte   = strings.Repeat("x", 1_000_000)
	deleteVIP  = post(api.PathVIPDel, `{"prefix":"10.99.0.100/24","force":true}`, 0)
	longHeader = "GET /metrics HTTP/1.1\r\nHost: x\r\nX: " + megabyte
)

// unverified is the TLS of one who has no certificate, and looks at none.
func unverified(proto string) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, NextProtos: []string{proto}}
}

// crowdSize is so many source addresses that together they fill all places for strangers.
const crowdSize = 50

func attacksOfACrowd(t *testing.T, lab *netlab.Lab) []attack {
	from, sources := lab.Client(0), make([]netip.Addr, crowdSize)
	for i := range sources {
		sources[i] = lab.VIP4(140 + i)
		must(t, from.AddAddr(sources[i]))
	}
	return []attack{
		{"crowd's stalled handshakes", 200, overTCP(from, nodePort, nil, sources...).sends("", "")},
		{"crowd's held joins", 100, overTCP(from, nodePort, unverified(pki.ProtoJoin), sources...).sends(post("/peer/join", "{", 1), "")},
	}
}

func attacksOfAStranger(t *testing.T, from *netlab.Host) []attack {
	plain, page := overTCP(from, nodePort, nil), overTCP(from, pagePort, nil)
	anonymous := func(proto string) door { return overTCP(from, nodePort, unverified(proto)) }
	foreign := pki.NewCredentials(get[*pki.Authority](t)(pki.NewAuthority(pki.NewSecret())), "x-00000000", nil).Client(pki.ProtoAPI, "")
	foreign.VerifyConnection, foreign.ServerName = nil, ""
	guess := fmt.Sprintf(`{"node_id":"lb3-00000000","name":"lb3","replace":true,"address":"10.99.0.200:7355","token_id":"0123456789","proof":"00","clock":%q}`, time.Now().Format(time.RFC3339))
	return []attack{
		{"stalled handshakes", 200, plain.sends("", "")},
		{"resets", 50, plain.hangsUp},
		{"noise", 50, plain.sends(noise, "")},
		{"no certificate", 20, anonymous(pki.ProtoAPI).sends(deleteVIP, "tls: bad certificate")},
		{"another cluster's certificate", 20, overTCP(from, nodePort, foreign).sends(deleteVIP, "tls: bad certificate")},
		{"held join bodies", 50, anonymous(pki.ProtoJoin).sends(post("/peer/join", `{"name":"`+megabyte, 1), "")},
		{"guessed tokens", 20, anonymous(pki.ProtoJoin).sends(post("/peer/join", guess, 0), "409 Conflict")},
		{"idle at the page", 600, page.sends("", "")},
		{"held headers at the page", 250, page.sends(longHeader, "")},
		{"scrapes", 50, page.sends("GET /metrics HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n", "200 OK")},
		{"event streams", 300, page.sends("GET /events HTTP/1.0\r\n\r\n", "text/event-stream")},
		{"idle at the probe", 600, overTCP(from, probePort, nil).sends("", "")},
		{"claims by ARP and NA", 2, func(context.Context, *Node) error { return from.Do(claimAsMany) }},
	}
}

// claimAsMany claims the virtual addresses for twenty hardware addresses that are made up.
func claimAsMany() error {
	ifi, err := net.InterfaceByName("eth0")
	if err != nil {
		return err
	}
	announcer := vip.NewAnnouncer()
	for range 20 {
		link := vip.Link{Index: ifi.Index, Name: ifi.Name, MAC: net.HardwareAddr("\x06" + rand.Text()[:5])}
		err = errors.Join(err, announcer.Announce(link, vip4), announcer.Announce(link, vip6))
	}
	return errors.Join(err, announcer.Close())
}

// attacksOfAUser are made on the nodes' own machines, which have socket_read_all.
func attacksOfAUser() []attack {
	socket := door(asUser)
	return []attack{
		{"user's forbidden changes", 10, socket.sends(deleteVIP, "403 Forbidden")},
		{"user's held bodies", 200, socket.sends(post(api.PathStatus, `{"x":"`+megabyte, 1), "")},
		{"user's lease streams", 600, socket.sends("GET "+api.PathLease+" HTTP/1.0\r\n\r\n", "lease_end")},
		{"user's status", 100, socket.sends(post(api.PathStatus, "{}", 0), "200 OK")},
	}
}

// attacksOfAMember are made with the identity of a node that was admitted and does not run.
func attacksOfAMember(t *testing.T, n *Node, term uint64) []attack {
	id, creds := credentialsOf(t, n)
	as := func(proto, name string, attackers int, text, want string) attack {
		return attack{"member's " + name, attackers, overTCP(n.Host, nodePort, creds.Client(proto, "")).sends(text, want)}
	}
	const appendEntries, installSnapshot, timeoutNow = 0, 2, 3 // hashicorp/raft net_transport.go
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte("10.99.0.14:7355")}
	frame := func(kind byte, message any) string {
		var b bytes.Buffer
		b.WriteByte(kind)
		must(t, codec.NewEncoder(&b, &codec.MsgpackHandle{}).Encode(message))
		return b.String()
	}
	// A harmless message goes first. Its answer shows that the stream reaches Raft, where a refusal has no words.
	var opening bytes.Buffer
	must(t, port.WriteGroup(&opening, state.DefaultGroup))
	opening.WriteString(frame(appendEntries, raft.AppendEntriesRequest{RPCHeader: header, Term: 1}))
	const answered = "NoRetryBackoff" // a field of raft.AppendEntriesResponse
	stream := overTCP(n.Host, nodePort, creds.Client(pki.ProtoGroups, "")).streams(t)
	inRaft := func(name string, attackers int, text, want string) attack {
		return attack{"member's " + name, attackers, stream.sends(opening.String()+text, want)}
	}
	// The daemon itself must close the stream at such a message.
	closedAt := func(name string, attackers int, text string) attack {
		a := inRaft(name, attackers, text, answered)
		return attack{a.name, attackers, func(ctx context.Context, n *Node) error { return errors.Join(a.once(ctx, n), ctx.Err()) }}
	}
	const hangUp = "\xc8" // no kind of message, so that the daemon closes the connection
	return []attack{
		inRaft("last term", 10, frame(appendEntries, raft.AppendEntriesRequest{RPCHeader: header, Term: 1<<64 - 1})+hangUp, "cannot be reached"),
		closedAt("nil entries", 10, frame(appendEntries, raft.AppendEntriesRequest{RPCHeader: header, Term: term, Entries: make([]*raft.Log, 1<<20)})),
		inRaft("broken configuration", 10, frame(appendEntries, raft.AppendEntriesRequest{RPCHeader: header, Term: term + 1, Entries: []*raft.Log{{Index: 1, Term: term + 1, Type: raft.LogConfiguration, Data: []byte(noise)}}})+hangUp, "invalid message"),
		closedAt("TimeoutNow", 10, frame(timeoutNow, raft.TimeoutNowRequest{RPCHeader: header})),
		inRaft("stalled snapshots", 30, frame(installSnapshot, raft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: 1, Term: term, Size: state.MaxState})+megabyte, answered),
		as(pki.ProtoBeat, "noise for beats", 10, noise, ""),
		as(pki.ProtoGroups, "noise for groups", 10, noise, ""),
		as(pki.ProtoAPI, "forged releases", 10, post("/peer/release", fmt.Sprintf(`{"group":"default","term":%d,"seq":1000000,"from":%q,"to":%[2]q}`, term, id), 0), "does not follow"),
		as(pki.ProtoAPI, "large reports", 4, post("/peer/report", fmt.Sprintf(`{"node_id":%q,"hint":%q}`, id, megabyte), 0), ""),
		as(pki.ProtoAPI, "timeout of a year", 4, post("/peer/report", fmt.Sprintf(`{"node_id":%q,"min_heartbeat":31536000000000000}`, id), 0), "bad_request"),
		as(pki.ProtoAPI, "observations", 30, post(api.PathObserve, `{"address":"10.99.0.100","for":1000000000}`, 0), "HTTP/1.1"),
		as(pki.ProtoAPI, "idle connections", 450, "", ""),
		as(pki.ProtoAPI, "held headers", 100, longHeader, ""),
		as(pki.ProtoAPI, "held bodies", 40, post("/peer/report", `{"hint":"`+strings.Repeat(megabyte, 4), 1), ""),
	}
}

// start attacks the nodes until stop is called, which returns how often they were reached, or
// why they never were.
// The rate is bounded, as the attacker shares the processors with its victims.
func (a attack) start(ctx context.Context, victims []*Node) (stop func() (int64, error)) {
	const perSecond = 50
	ctx, cancel := context.WithCancel(ctx)
	var made atomic.Int64
	var miss atomic.Pointer[error]
	var all sync.WaitGroup
	for _, n := range victims {
		again := time.Tick(time.Second / perSecond)
		for i := range a.attackers {
			all.Go(func() {
				for next := time.After(time.Duration(i) * 3 * time.Millisecond); ; next = again {
					select {
					case <-next:
						if err := a.once(ctx, n); err == nil {
							made.Add(1)
						} else {
							miss.CompareAndSwap(nil, &err)
						}
					case <-ctx.Done():
						return
					}
				}
			})
		}
	}
	return func() (int64, error) {
		cancel()
		all.Wait()
		if err := miss.Load(); err != nil && made.Load() == 0 {
			return 0, fmt.Errorf("%s: never made: %w", a.name, *err)
		}
		return made.Load(), nil
	}
}
