package cluster

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

func (m *member) restarted() *member {
	m.t.Helper()
	m.stop()
	again, err := openMember(m.t, m.dir, m.Advertise())
	if err != nil {
		m.t.Fatal(err)
	}
	return again
}

// rotateWithout brings a rotation as far as it gets when the last node dies after staging.
func rotateWithout(t *testing.T, all [3]*member) pki.Secret {
	t.Helper()
	next := all[0].Secret().Next()
	var ids []string
	for _, m := range all {
		if err := m.trust.Stage(next); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, m.Self().NodeID)
	}
	all[2].stop()
	testutil.Eventually(t, "two nodes use the new secret", func() bool {
		if m := leading(all[:2]...); m != nil && !m.State().Secret.Rotating {
			t.Log(m.Apply(t.Context(), state.Command{Rotate: &state.RotateCommand{To: next.Fingerprint(), Nodes: ids}}))
		}
		return all[0].Secret() == next && all[1].Secret() == next
	})
	return next
}

// awaitWaits waits until what a rotation waits for matches a pattern. It is more patient than
// eventually: a rotation takes several seconds, and a busy machine adds elections.
func awaitWaits(t *testing.T, m *member, fingerprint, pattern string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	for end := time.Now().Add(2 * time.Minute); !want.MatchString(m.RotationWaits(fingerprint)); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("on %s the rotation waits for %q, want %s", m.Self().Name, m.RotationWaits(fingerprint), pattern)
		}
	}
}

func awaitRotated(t *testing.T, fingerprint string, all ...*member) {
	t.Helper()
	for _, m := range all {
		awaitWaits(t, m, fingerprint, "^$")
		if k, err := m.opts.DataDir.Keyring(); err != nil || k.Primary.Fingerprint() != fingerprint || len(k.Others) > 0 {
			t.Errorf("%s has %d other secrets beside %s on its disk: %v", m.Self().Name, len(k.Others), k.Primary.Fingerprint(), err)
		}
	}
}

func TestRotationOutlivesRestarts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, _ := threeNodes(t)
		next := rotateWithout(t, all)
		all[1].stop()
		all[0], all[1] = all[0].restarted(), all[1].restarted()
		awaitWaits(t, all[0], next.Fingerprint(), "^lb3 ")
		all[2] = all[2].restarted()
		awaitRotated(t, next.Fingerprint(), all[:]...)
	})
}

func TestRotationCutsOffTheOldSecret(t *testing.T) {
	inRealTime(t)
	all, old := threeNodes(t)
	authority, err := pki.NewAuthority(old)
	if err != nil {
		t.Fatal(err)
	}
	intruder, err := tls.Dial("tcp", all[0].Advertise(), pki.NewCredentials(authority, all[1].Self().NodeID, nil).Client(pki.ProtoAPI, ""))
	if err != nil {
		t.Fatal(err)
	}
	defer intruder.Close()
	// After one request the connection may be idle for minutes.
	if _, err := io.WriteString(intruder, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	var fingerprint string
	testutil.Eventually(t, "a rotation begins", func() bool {
		if m := leading(all[:]...); m != nil {
			fingerprint, err = m.RotateSecret(t.Context(), false)
			return err == nil
		}
		return false
	})
	awaitRotated(t, fingerprint, all[:]...)
	intruder.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadAll(intruder); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a connection by the old secret is still open")
	}
}

// Nodes that were given up hear of the next epoch only while their secret is accepted.
func TestRecoveryInMidRotationKeepsTheOldSecret(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, old := threeNodes(t)
		next := rotateWithout(t, all)
		all[1].stop()
		if _, err := all[0].Recover(t.Context(), nil, "test"); err != nil {
			t.Fatal(err)
		}
		survivor := all[0].restarted()
		awaitWaits(t, survivor, next.Fingerprint(), "--force")
		_, err := survivor.RotateSecret(t.Context(), false)
		refusedWith(t, err, state.CodeNotReady)
		lost := all[2].restarted()
		testutil.Eventually(t, "the lost node is fenced out", func() bool { return lost.FencedOut() != nil })
		if !slices.Contains(survivor.trust.Keyring().Others, old) {
			t.Error("the old secret is gone")
		}
		testutil.Eventually(t, "the operator's word is taken", func() bool { _, err := survivor.RotateSecret(t.Context(), true); return err == nil })
		awaitRotated(t, next.Fingerprint(), survivor)
	})
}

// A node replaces its connections after a reload of its certificates and after a rotation. The
// operator's next command may be using one of them.
func TestReplacingConnectionsLetsCallsFinish(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, _ := threeNodes(t)
		caller, callee := all[0], all[1]
		arrived, proceed := make(chan string, 2), make(chan struct{})
		callee.api.HandleFunc("POST /slow", func(w http.ResponseWriter, r *http.Request) {
			arrived <- r.RemoteAddr
			<-proceed
			port.Answer(w, nil, nil)
		})
		client := caller.port.Client()
		defer client.Close()
		call := func() error {
			return client.CallNode(t.Context(), callee.Self().NodeID, callee.Advertise(), "/slow", nil, nil)
		}
		result := make(chan error, 1)
		go func() { result <- call() }()
		var first string
		select {
		case first = <-arrived:
		case err := <-result:
			t.Fatalf("the call did not arrive: %v", err)
		}
		caller.trust.ReplaceConnections(t.Context(), caller.peers())
		close(proceed)
		if err := <-result; err != nil {
			t.Errorf("the running call failed: %v", err)
		}
		if err := call(); err != nil {
			t.Fatalf("the next call failed: %v", err)
		}
		if second := <-arrived; second == first {
			t.Errorf("the next call used the old connection, from %s", first)
		}
	})
}
