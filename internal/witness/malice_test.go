package witness

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/yamux"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// attack has whoever holds a cluster's secret do to its witness what it can, until ctx ends:
// beats and requests without end, messages that announce more than they have, and
// connections that stand still.
// from is the node whose certificate and address are used. answered counts the bytes that the
// witness sends to the attackers, and refused the oversized messages at which it has closed a working stream.
func attack(ctx context.Context, t *testing.T, address string, secret pki.Secret, from *pairNode, answered *byteCount, refused *atomic.Int64) (wait func()) {
	home := net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddrPort(from.address).Addr(), 0))
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	creds := pki.NewCredentials(authority, from.Self().NodeID, nil)
	var all sync.WaitGroup
	dial := func(proto string) (*tls.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: time.Second, LocalAddr: home}, "tcp", address, creds.Client(proto, ""))
	}
	each := func(proto string, speak func(net.Conn)) {
		all.Go(func() {
			for ctx.Err() == nil {
				conn, err := dial(proto)
				if err != nil {
					time.Sleep(10 * time.Millisecond) // refused: that is the idea
					continue
				}
				stop := context.AfterFunc(ctx, func() { conn.NetConn().Close() })
				all.Go(func() { io.Copy(answered, conn) })
				speak(conn)
				stop()
				conn.NetConn().Close()
			}
		})
	}
	// An AppendEntries request of an old term. Its answer shows that a stream reaches Raft.
	harmless := bytes.NewBuffer([]byte{0})
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.Self().NodeID), Addr: []byte(from.address)}
	if err := codec.NewEncoder(harmless, &codec.MsgpackHandle{}).Encode(raft.AppendEntriesRequest{RPCHeader: header, Term: 1}); err != nil {
		t.Fatal(err)
	}
	// The streams share one session, because a member's third session would close its first.
	var streams sync.Mutex
	var session *yamux.Session
	open := func() (net.Conn, error) {
		streams.Lock()
		defer streams.Unlock()
		if session == nil || session.IsClosed() {
			conn, err := dial(pki.ProtoGroups)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, func() { conn.NetConn().Close() })
			config := yamux.DefaultConfig()
			config.LogOutput = io.Discard
			if session, err = yamux.Client(conn, config); err != nil {
				return nil, err
			}
		}
		return session.Open()
	}
	eachStream := func(speak func(net.Conn)) {
		all.Go(func() {
			for ctx.Err() == nil {
				stream, err := open()
				if err != nil {
					time.Sleep(10 * time.Millisecond)
					continue
				}
				speak(stream)
				stream.Close()
			}
		})
	}
	for range 8 {
		each(pki.ProtoBeat, func(conn net.Conn) {
			c := beat.NewConn(conn)
			c.Send([]byte("127.0.0.1:1"))
			for seq := uint64(1); ; seq++ {
				if c.Send(beat.AppendBatch(nil, beat.Batch{Seq: seq, Groups: []beat.GroupTerm{{Group: state.DefaultGroup, Term: 1}}})) != nil {
					return
				}
			}
		})
		each(pki.ProtoAPI, func(conn net.Conn) {
			for {
				if _, err := io.WriteString(conn, "POST /peer/hello HTTP/1.1\r\nHost: w\r\nContent-Length: 2\r\n\r\n{}"); err != nil {
					return
				}
			}
		})
		eachStream(func(conn net.Conn) {
			port.WriteGroup(conn, state.DefaultGroup)
			conn.Write(harmless.Bytes())
			if _, err := conn.Read(make([]byte, 1)); err != nil {
				return
			}
			// An AppendEntries request with one value of a gigabyte.
			conn.Write(binary.BigEndian.AppendUint32([]byte{0, 0xc6}, 1<<30))
			var writing sync.WaitGroup
			defer writing.Wait()
			writing.Go(func() {
				for junk := make([]byte, 64<<10); ; {
					if _, err := conn.Write(junk); err != nil {
						return
					}
				}
			})
			if _, err := io.Copy(io.Discard, conn); err == nil && !conn.(*yamux.Stream).Session().IsClosed() {
				refused.Add(1)
			}
			conn.SetWriteDeadline(time.Now())
		})
		eachStream(func(net.Conn) {
			select {
			case <-ctx.Done():
			case <-time.After(time.Duration(rand.IntN(1000)) * time.Millisecond):
			}
		})
	}
	return all.Wait
}

// A byteCount is a writer that only counts.
type byteCount struct{ atomic.Int64 }

func (c *byteCount) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// One cluster's members do their worst, and the witness is all that another cluster has: its
// leader owns by the witness's word alone, and must not lose that.
func TestHostileClusterCannotCostAnotherItsLease(t *testing.T) {
	testutil.Long(t)
	t.Parallel() // runs last: yamux's timers outlive this test, and would enter the virtual time of the next
	s := settings(t)
	w, _ := start(t, s)
	// Long enough for a machine that is busy with other tests, and with the attack itself.
	good, bad := newPair(t, loopback, 0, 3*time.Second), newPair(t, loopback, 1, 3*time.Second)
	for _, p := range []*pair{good, bad} {
		add(t, w, p)
		eventually(t, "three vote", func() bool { return p.voters() == 3 })
	}
	var leader *pairNode
	eventually(t, "a leader", func() bool { leader = good.leader(state.DefaultGroup); return leader != nil })
	for i, n := range good.nodes {
		if n != leader {
			good.stop(i)
		}
	}
	group := leader.Group(state.DefaultGroup)
	before := group.Status()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var count byteCount
	var refused atomic.Int64
	wait := attack(ctx, t, s.Listen, bad.secret, bad.nodes[1], &count, &refused)
	// On a busy machine the attackers need longer to get this much out of the witness.
	const enough = 32 << 10
	most := int64(0)
	for began := time.Now(); ctx.Err() == nil && (time.Since(began) < 12*time.Second || count.Load() < enough); {
		if now := group.Status(); !now.Leading || now.Term != before.Term || now.LeaseUntil < before.LeaseUntil {
			t.Errorf("the lease is lost: %+v, before %+v", now, before)
			break
		} else {
			before = now
		}
		most = max(most, memory())
		time.Sleep(10 * time.Millisecond)
	}
	cancel()
	wait()
	answered := count.Load()
	t.Logf("%d KiB were answered; at most %d MiB were held, attackers and nodes included", answered>>10, most>>20)
	if answered < enough || answered > 8<<20 {
		t.Error("that was no attack, or one that had what it wanted")
	}
	if refused.Load() == 0 {
		t.Error("no oversized message was refused")
	}
	if most > 512<<20 {
		t.Errorf("%d MiB", most>>20)
	}
	eventually(t, "the other cluster is as it was", func() bool { return bad.leader(state.DefaultGroup) != nil })
}
