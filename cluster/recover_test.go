package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// An overlaps watches the leases of members for two at once.
type overlaps struct {
	mu    sync.Mutex
	all   []*member
	found string
}

func watchLeases(t *testing.T) *overlaps {
	o := &overlaps{}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			o.look()
			time.Sleep(time.Millisecond)
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	return o
}

func (o *overlaps) add(all ...*member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = append(o.all, all...)
}

func (o *overlaps) look() {
	o.mu.Lock()
	defer o.mu.Unlock()
	owns := func(m *member, now time.Duration) bool { return time.Duration(m.sink.until.Load()) > now }
	for i, a := range o.all {
		for _, b := range o.all[i+1:] {
			// What a has at the end it had when b was looked at, or got in between.
			if now := boottime.Now(); owns(a, now) && owns(b, now) && owns(a, boottime.Now()) {
				o.found = a.Self().NodeID + " and " + b.Self().NodeID
			}
		}
	}
}

func (o *overlaps) seen() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.found
}

// reopened waits until a node asks to be started again, and does it.
func reopened(t *testing.T, m *member) *member {
	t.Helper()
	select {
	case <-m.again:
	case <-time.After(30 * time.Second):
		t.Fatalf("%s does not want to be started again", m.Self().Name)
	}
	m.stop()
	next, err := openMember(t, m.dir, m.Advertise(), m.opts.Peers...)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func owns(m *member) bool { return time.Duration(m.sink.until.Load()) > boottime.Now() }

// recovered is a cluster of three that has lost two, was recovered by the third, and sees
// the two come back. Without epochs in the certificates they are as good as the third.
func recovered(t *testing.T, epochs bool) (survivor *member, back []*member, leases *overlaps) {
	leases = watchLeases(t)
	all, secret := threeNodes(t)
	leases.add(all[:]...)
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	token := pki.NewToken(authority)
	testutil.Eventually(t, "a token", func() bool {
		l := leading(all[:]...)
		return l != nil && l.Apply(context.Background(), state.Command{PutToken: &state.TokenRecord{ID: token.ID, Hash: token.Hash(), Expires: time.Now().Add(time.Hour), Uses: 1}}) == nil
	})
	survivor = all[2]
	testutil.Eventually(t, "it is everywhere", func() bool { return len(survivor.State().Tokens) == 1 })
	all[0].stop()
	all[1].stop()
	testutil.Eventually(t, "no leader is left", func() bool { return survivor.Group(state.DefaultGroup).Status().LeaderID == "" })

	old := survivor.Self().NodeID
	before, err := survivor.Recover(context.Background(), nil, "lb1 and lb2 are gone")
	if err != nil {
		t.Fatal(err)
	}
	if !epochs {
		t.Log("without epochs")
		survivor.stop()
		openAndForgetEpoch(t, survivor.dir)
	}
	survivor = reopened(t, survivor)
	leases.add(survivor)
	if _, err := os.Stat(filepath.Join(before, "node.json")); err != nil || survivor.Self().NodeID == old {
		t.Errorf("what was there before: %v; the node is %s now", err, survivor.Self().NodeID)
	}
	testutil.Eventually(t, "the survivor owns", func() bool { return owns(survivor) })
	s := survivor.State()
	if len(s.Instances) != 1 || len(s.Tokens) != 1 || len(s.Nodes) != 1 || len(s.Lost) != 2 || !strings.Contains(s.Moves[len(s.Moves)-1].Reason, "are gone") {
		t.Errorf("the new epoch has %+v", s)
	}
	for _, m := range all[:2] {
		m, err := openMember(t, m.dir, m.Advertise())
		if err != nil {
			t.Fatal(err)
		}
		leases.add(m)
		back = append(back, m)
	}
	return survivor, back, leases
}

// openAndForgetEpoch makes the next epoch of a data directory look like the first one.
func openAndForgetEpoch(t *testing.T, dir string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "next-*", "node.json"))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	text, err := os.ReadFile(found[0])
	if err != nil {
		t.Fatal(err)
	}
	var id map[string]any
	if err := json.Unmarshal(text, &id); err != nil {
		t.Fatal(err)
	}
	delete(id, "epoch")
	if text, err = json.Marshal(id); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(found[0], text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOldMajorityDoesNotOwnAfterARecovery(t *testing.T) {
	inRealTime(t)
	survivor, back, leases := recovered(t, true)
	for _, m := range back {
		testutil.Eventually(t, m.Self().Name+" finds out", func() bool {
			f := m.FencedOut()
			return f != nil && f.Kind == identity.FindingSuperseded && strings.Contains(f.Hint, "token create --replace")
		})
	}
	testutil.Eventually(t, "the survivor knows that they are back", func() bool { return len(survivor.ReturnedNodes()) == 2 })
	time.Sleep(2 * time.Second) // ten heartbeat timeouts, in which they would have elected
	// Also after another start, when nobody is there to tell them.
	survivor.stop()
	for _, m := range back {
		m.stop()
		m, err := openMember(t, m.dir, m.Advertise())
		if err != nil {
			t.Fatal(err)
		}
		leases.add(m)
		if m.FencedOut() == nil {
			t.Errorf("%s has forgotten", m.Self().Name)
		}
	}
	time.Sleep(2 * time.Second)
	if two := leases.seen(); two != "" {
		t.Errorf("two leases at once: %s", two)
	}
	for _, m := range leases.all[len(leases.all)-2:] {
		if m.sink.until.Load() != 0 {
			t.Errorf("%s had a lease", m.Self().Name)
		}
	}
}

// The same without the rule has two owners: the checker would see them.
func TestCheckerFindsTwoOwnersWithoutRecoveryGenerations(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, _, leases := recovered(t, false)
		testutil.Eventually(t, "two own at once", func() bool { return leases.seen() != "" })
	})
}

// fiveNodes are a cluster of as many voters, and how to change its state.
func fiveNodes(t *testing.T) (all []*member, apply func(state.Command)) {
	t.Helper()
	three, secret := threeNodes(t)
	all = three[:]
	// With the race detector the handshakes of five nodes can take longer than the usual timeout.
	lengthen(t, all, time.Second)
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	token := pki.NewToken(authority)
	apply = func(c state.Command) {
		t.Helper()
		testutil.Eventually(t, "a change", func() bool { l := leading(all...); return l != nil && l.Apply(context.Background(), c) == nil })
	}
	apply(state.Command{PutToken: &state.TokenRecord{ID: token.ID, Hash: token.Hash(), Expires: time.Now().Add(time.Hour), Uses: 9}})
	for _, name := range []string{"lb4", "lb5"} {
		var leader *member
		testutil.Eventually(t, "a leader", func() bool { leader = leading(all...); return leader != nil })
		all = append(all, joinMember(t, name, leader, token))
	}
	testutil.Eventually(t, "five voters everywhere", func() bool {
		for _, m := range all {
			if voters(m) != 5 {
				return false
			}
		}
		return true
	})
	return all, apply
}

// Two of five are left, and the one that is asked has less than the other.
func TestRecoverTakesTheNewestLog(t *testing.T) {
	inRealTime(t)
	leases := watchLeases(t)
	all, apply := fiveNodes(t)
	leases.add(all...)
	lb4, lb5 := all[3], all[4]
	lb4.stop()
	apply(state.Command{AddVIP: &state.VIPCommand{Instance: "default", Group: state.DefaultGroup, Address: state.Address{Prefix: netip.MustParsePrefix("192.0.2.11/24")}}})
	testutil.Eventually(t, "lb5 has it", func() bool { return len(lb5.State().Instances[0].Addresses) == 2 })
	for _, m := range all[:3] {
		m.stop()
	}
	lb4, err := openMember(t, lb4.dir, lb4.Advertise())
	if err != nil {
		t.Fatal(err)
	}
	leases.add(lb4)
	testutil.Eventually(t, "no leader is left", func() bool {
		return lb5.Group(state.DefaultGroup).Status().LeaderID == "" && lb4.Group(state.DefaultGroup).Status().LeaderID == ""
	})

	// One that is named and silent: nothing has changed, and who has yielded comes back.
	gone := all[0].Self().NodeID
	if _, err := lb4.Recover(context.Background(), []string{lb5.Self().NodeID, gone}, "test"); err == nil || !strings.Contains(err.Error(), "lb1 did not agree to the recovery") {
		t.Fatalf("got %v", err)
	}
	lb5 = reopened(t, lb5)
	leases.add(lb5)
	if lb5.FencedOut() != nil {
		t.Errorf("lb5: %+v", lb5.FencedOut())
	}

	if _, err := lb4.Recover(context.Background(), []string{lb5.Self().NodeID}, "test"); err != nil {
		t.Fatal(err)
	}
	// The survivor that begins is away for a while: the other one waits, fenced out.
	lb4.stop()
	time.Sleep(time.Second)
	if f := lb5.FencedOut(); f == nil || f.Kind != identity.FindingSuperseded || owns(lb5) {
		t.Errorf("lb5 has yielded: %+v", f)
	}
	lb4 = reopened(t, lb4)
	lb5 = reopened(t, lb5)
	leases.add(lb4, lb5)
	testutil.Eventually(t, "both vote", func() bool { return voters(lb4) == 2 && voters(lb5) == 2 })
	if s := lb5.State(); len(s.Instances[0].Addresses) != 2 || len(s.Nodes) != 2 || len(s.Lost) != 3 {
		t.Errorf("the new epoch has %+v", s)
	}
	testutil.Eventually(t, "one owns", func() bool { return owns(lb4) || owns(lb5) })
	if two := leases.seen(); two != "" {
		t.Errorf("two leases at once: %s", two)
	}
}

// Where the file names the peers, lost nodes that return take part again by themselves.
func TestPeersComeBackToARecoveredCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		secret := pki.NewSecret()
		addresses := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
		var all []*member
		leases := watchLeases(t)
		for i, address := range addresses {
			name := fmt.Sprintf("lb%d", i+1)
			dir := filepath.Join(t.TempDir(), "data")
			prepare(t, dir, store.Identity{ClusterID: secret.ClusterID(), NodeID: store.NewNodeID(name), Name: name, Origin: store.OriginPeers}, secret, store.Cache{}, nil)
			m, err := openMember(t, dir, address, addresses...)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, m)
		}
		leases.add(all...)
		testutil.Eventually(t, "three voters everywhere", func() bool {
			return voters(all[0]) == 3 && voters(all[1]) == 3 && voters(all[2]) == 3
		})
		all[0].stop()
		all[1].stop()
		if _, err := all[2].Recover(context.Background(), nil, "test"); err != nil {
			t.Fatal(err)
		}
		survivor := reopened(t, all[2])
		leases.add(survivor)
		for i, m := range all[:2] {
			m, err := openMember(t, m.dir, m.Advertise(), addresses...)
			if err != nil {
				t.Fatal(err)
			}
			leases.add(m)
			all[i] = reopened(t, m)
			leases.add(all[i])
		}
		testutil.Eventually(t, "three voters again", func() bool {
			return voters(survivor) == 3 && voters(all[0]) == 3 && voters(all[1]) == 3
		})
		if own, _ := all[0].Epoch(); own != survivor.State().Epoch || len(survivor.State().Lost) != 0 {
			t.Errorf("epoch %v, lost %v", own, survivor.State().Lost)
		}
		if two := leases.seen(); two != "" {
			t.Errorf("two leases at once: %s", two)
		}
	})
}

// Two survivors that do not hear each other are both recovered: when they do, one of the two
// clusters ends.
func TestOnlyOneOfTwoConcurrentRecoveriesSurvives(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, _ := threeNodes(t)
		all[0].stop()
		lb2, lb3 := all[1], all[2]
		lb3.stop()
		if _, err := lb2.Recover(context.Background(), nil, "lb3 is off"); err != nil {
			t.Fatal(err)
		}
		lb2.stop()
		lb3, err := openMember(t, lb3.dir, lb3.Advertise())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := lb3.Recover(context.Background(), nil, "lb2 is off"); err != nil {
			t.Fatal(err)
		}
		lb2, lb3 = reopened(t, lb2), reopened(t, lb3)
		testutil.Eventually(t, "one of the two is out", func() bool { return lb2.FencedOut() != nil || lb3.FencedOut() != nil })
		out, in := lb2, lb3
		if lb3.FencedOut() != nil {
			out, in = lb3, lb2
		}
		testutil.Eventually(t, "the other one owns", func() bool { return owns(in) })
		time.Sleep(time.Second)
		if owns(out) || in.FencedOut() != nil {
			t.Errorf("owns %v, fenced out %v", owns(out), in.FencedOut())
		}
	})
}

// Something with the cluster's secret has ended the epoch, as a copy for a test would, and is
// gone: the nodes that it has silenced begin the next one.
func TestClusterRecoversFromAnAbandonedGeneration(t *testing.T) {
	inRealTime(t)
	leases := watchLeases(t)
	all, secret := threeNodes(t)
	leases.add(all[:]...)
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	stray := pki.NewCredentials(authority, "stray-00000000", nil)
	for _, epoch := range []string{"9999999.0123456789abcdef", "x", "1.0123456789abcdef"} {
		stray.SetEpoch(epoch)
		for _, m := range all {
			if m.FencedOut() != nil {
				t.Fatalf("%s is out before there is an epoch %s", m.Self().Name, epoch)
			}
			client := port.NewClient(func(ctx context.Context, proto, address string) (net.Conn, error) {
				d := tls.Dialer{Config: stray.Client(proto, "")}
				return d.DialContext(ctx, "tcp", address)
			})
			err := client.Call(context.Background(), m.Advertise(), pathHello, struct{}{}, nil)
			client.Close()
			if err != nil {
				t.Fatal(err)
			}
			if epoch[0] == '1' {
				break // the others hear it from the first
			}
		}
	}
	for _, m := range all {
		testutil.Eventually(t, m.Self().Name+" is out", func() bool { return m.FencedOut() != nil && !owns(m) })
	}
	testutil.Eventually(t, "no leader is left", func() bool {
		return all[1].Group(state.DefaultGroup).Status().LeaderID == "" && all[2].Group(state.DefaultGroup).Status().LeaderID == ""
	})
	if _, err := all[0].Recover(context.Background(), []string{all[1].Self().NodeID, all[2].Self().NodeID}, "test"); err != nil {
		t.Fatal(err)
	}
	for i, m := range all {
		all[i] = reopened(t, m)
		leases.add(all[i])
	}
	testutil.Eventually(t, "three voters", func() bool { return voters(all[0]) == 3 && voters(all[1]) == 3 && voters(all[2]) == 3 })
	testutil.Eventually(t, "one owns", func() bool { return owns(all[0]) || owns(all[1]) || owns(all[2]) })
	if own, _ := all[0].Epoch(); own.Number != 2 {
		t.Errorf("epoch %v", own)
	}
	if two := leases.seen(); two != "" {
		t.Errorf("two leases at once: %s", two)
	}
}

// A node that has yielded does not tell of the epoch, which may never begin: whoever heard of
// it would be out for good. Once it has, everybody is told.
func TestSurvivorDoesNotSpreadAGenerationBeforeItStarts(t *testing.T) {
	inRealTime(t)
	var token pki.Token
	lb1, secret := startFirst(t, &token)
	testutil.Eventually(t, "founded", func() bool { return lb1.State().Founded() })
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	tells := func() (epoch string) {
		t.Helper()
		stranger := pki.NewCredentials(authority, "lb9-00000000", nil)
		stranger.Heard = func(_, text string) { epoch = text }
		conn, err := tls.Dial("tcp", lb1.Advertise(), stranger.Client(pki.ProtoAPI, ""))
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		return epoch
	}
	next := identity.Recovery{}.Next()
	if !lb1.succeeded(store.Successor{Epoch: next, From: "lb2-00000000", Invited: &store.Invitation{NodeID: "lb1-00000002", Founder: "127.0.0.1:1"}}) || lb1.FencedOut() == nil {
		t.Fatal("it has not yielded")
	}
	if got := tells(); got != "" {
		t.Errorf("it tells of epoch %s", got)
	}
	begun := next.Next()
	if !lb1.succeeded(store.Successor{Epoch: begun, From: "lb2-00000000"}) {
		t.Fatal("it does not believe in a later epoch")
	}
	if got := tells(); got != begun.Text() {
		t.Errorf("it tells of epoch %q, not %s", got, begun.Text())
	}
}

// The survivor that was to begin the epoch dies when the other one has yielded to it: that one
// is recovered in turn, and the first finds out when it is back.
func TestRecoveryIsRepeatedWhenItsFirstNodeDies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		leases := watchLeases(t)
		all, _ := fiveNodes(t)
		leases.add(all...)
		lb2, lb3 := all[1], all[2]
		for _, m := range []*member{all[0], all[3], all[4]} {
			m.stop()
		}
		testutil.Eventually(t, "no leader is left", func() bool {
			return lb2.Group(state.DefaultGroup).Status().LeaderID == "" && lb3.Group(state.DefaultGroup).Status().LeaderID == ""
		})
		if _, err := lb2.Recover(context.Background(), []string{lb3.Self().NodeID}, "three are gone"); err != nil {
			t.Fatal(err)
		}
		lb2.stop()
		if _, err := lb3.Recover(context.Background(), nil, "lb2 is gone too"); err != nil {
			t.Fatal(err)
		}
		lb3 = reopened(t, lb3)
		leases.add(lb3)
		testutil.Eventually(t, "lb3 owns", func() bool { return owns(lb3) })
		lb2 = reopened(t, lb2)
		leases.add(lb2)
		testutil.Eventually(t, "lb2 is out", func() bool { f := lb2.FencedOut(); return f != nil && f.Kind == identity.FindingSuperseded })
		time.Sleep(time.Second)
		if own, _ := lb3.Epoch(); own.Number != 2 || lb3.FencedOut() != nil || leases.seen() != "" {
			t.Errorf("epoch %v, fenced out %v, two leases at once: %q", own, lb3.FencedOut(), leases.seen())
		}
	})
}
