// Package cloudtest tests a cloud provider the way the daemon uses it: over a pipe, with leases
// that expire.
package cloudtest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A Node has a driver. One request at a time.
type Node struct {
	// Beside is sent with each Preflight, as the addresses of other instances.
	Beside []message.Address

	t       testing.TB
	in      io.WriteCloser
	answers *json.Decoder
	id      uint64
}

// Serve returns the URL of a fake cloud, which ends with the test.
func Serve(t testing.TB, fake http.Handler) string {
	s := httptest.NewServer(fake)
	t.Cleanup(s.Close)
	return s.URL
}

// Start starts a driver with these settings. It ends with the test.
func Start(t testing.TB, maker cloud.Maker, s message.Cloud) *Node {
	t.Helper()
	in, requests := io.Pipe()
	answers, out := io.Pipe()
	done := make(chan error, 1)
	s.Driver = "test"
	go func() {
		done <- driver.Serve(t.Context(), in, out, cloud.NewDriver(map[string]cloud.Maker{"test": maker}))
	}()
	n := &Node{t: t, in: requests, answers: json.NewDecoder(answers)}
	t.Cleanup(func() {
		requests.Close()
		answers.Close() // nobody reads what is still answered
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	if a := n.ask(message.Request{Do: message.Hello, Settings: &message.Settings{Cloud: &s}}); !a.OK {
		t.Fatalf("hello: %v", a.Error)
	}
	return n
}

// Lease says that the node owns in an epoch for so long; 0: not any more.
func (n *Node) Lease(epoch uint64, left time.Duration) {
	n.t.Helper()
	n.send(message.Request{Do: message.Lease, Group: "default", Epoch: epoch, LeaseEnd: (boottime.Now() + left).Seconds()})
}

// Own asks for Ensure in an epoch, with a lease of a minute.
func (n *Node) Own(epoch uint64, all ...message.Address) message.Answer {
	n.t.Helper()
	return n.ask(owned(epoch, all))
}

func owned(epoch uint64, all []message.Address) message.Request {
	return message.Request{
		Do: message.Ensure, Group: "default", Instance: "WEB", Epoch: epoch, Addresses: all,
		LeaseEnd: (boottime.Now() + time.Minute).Seconds(), DeadlineMS: time.Minute.Milliseconds(),
	}
}

// Ask asks for Preflight or Observe, as a node that does not own.
func (n *Node) Ask(do message.Verb, all ...message.Address) message.Answer {
	n.t.Helper()
	return n.ask(message.Request{Do: do, Group: "default", Instance: "WEB", Addresses: all, Beside: n.Beside, DeadlineMS: time.Minute.Milliseconds()})
}

func (n *Node) ask(r message.Request) message.Answer {
	n.t.Helper()
	n.send(r)
	return n.answer()
}

func (n *Node) send(r message.Request) {
	n.t.Helper()
	n.id++
	r.Version, r.ID = message.Version, n.id
	b, err := json.Marshal(r)
	if err == nil {
		_, err = n.in.Write(append(b, '\n'))
	}
	if err != nil {
		n.t.Fatalf("ask the driver: %v", err)
	}
}

func (n *Node) answer() message.Answer {
	n.t.Helper()
	var a message.Answer
	if err := n.answers.Decode(&a); err != nil {
		n.t.Fatalf("read the answer of the driver: %v", err)
	}
	return a
}

// Address is one on lo, with the words of the configuration after the announcer's name.
func Address(ip string, words ...string) message.Address {
	return message.Address{Address: netip.MustParseAddr(ip), Device: "lo", Words: words}
}
