// Package cloudtest tests a cloud provider the way the daemon uses it: over a pipe, with leases
// that expire.
package cloudtest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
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

// Lease says that the node owns in an epoch for so long; 0: not any more. It returns when the driver
// has recorded the lease.
func (n *Node) Lease(epoch uint64, left time.Duration) {
	n.t.Helper()
	n.send(message.Request{Do: message.Lease, Group: "default", Epoch: epoch, LeaseEnd: (boottime.Now() + left).Seconds()})
	// A lease has no answer. An empty write to the pipe waits until the driver reads again.
	if _, err := n.in.Write(nil); err != nil {
		n.t.Fatalf("wait for the driver: %v", err)
	}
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

// WithFile writes the text in s.Credentials to a file, and returns settings that name the file.
func WithFile(t *testing.T, s message.Cloud) message.Cloud {
	if s.Credentials != "" {
		s.Credentials = testutil.WriteFile(t, t.TempDir()+"/credentials", s.Credentials, 0o600)
	}
	return s
}

// OwnWithin asks for Ensure in epoch 1, with a deadline.
func (n *Node) OwnWithin(deadline time.Duration, all ...message.Address) message.Answer {
	n.t.Helper()
	r := owned(1, all)
	r.DeadlineMS = deadline.Milliseconds()
	return n.ask(r)
}

// Takes fails the test unless Ensure succeeds and changes something.
func (n *Node) Takes(epoch uint64, all ...message.Address) {
	n.t.Helper()
	if a := n.Own(epoch, all...); !a.OK || !a.Changed {
		n.t.Fatalf("ensure: changed %t, error %v", a.Changed, a.Error)
	}
}

// Sees fails the test unless Observe succeeds with the given result.
func (n *Node) Sees(here bool, all ...message.Address) {
	n.t.Helper()
	if a := n.Ask(message.Observe, all...); !a.OK || a.Here != here {
		n.t.Fatalf("observe: here %t, error %v; want here %t", a.Here, a.Error, here)
	}
}

// Ready fails the test unless Preflight succeeds with a warning that has the text, or with none for "".
func (n *Node) Ready(warning string, all ...message.Address) {
	n.t.Helper()
	if a := n.Ask(message.Preflight, all...); !a.OK || !strings.Contains(a.Warning, warning) || warning == "" && a.Warning != "" {
		n.t.Fatalf("preflight: error %v, warning %q; want warning %q", a.Error, a.Warning, warning)
	}
}

// Refuses fails the test unless Preflight fails with the class and the text.
func (n *Node) Refuses(class message.Class, text string, all ...message.Address) {
	n.t.Helper()
	if a := n.Ask(message.Preflight, all...); a.OK || a.Error.Class != class || !strings.Contains(a.Error.Text, text) {
		n.t.Errorf("preflight: error %#v; want class %s and %q", a.Error, class, text)
	}
}

// Holds fails the test unless the cloud delivers the addresses to the machine.
func Holds(t *testing.T, w World, machine string, addresses ...string) {
	t.Helper()
	for _, a := range addresses {
		if got := w.Holders()[a]; got != machine {
			t.Errorf("%s is with %q, want %q", a, got, machine)
		}
	}
}

// Addresses returns consecutive addresses with the same words.
func Addresses(first string, count int, words ...string) (all []message.Address) {
	for a := netip.MustParseAddr(first); len(all) < count; a = a.Next() {
		all = append(all, Address(a.String(), words...))
	}
	return all
}

// Overflows fails the test unless Preflight refuses the address with the text when other instances
// have all of beside, and accepts it when they have one less.
func (n *Node) Overflows(text string, a message.Address, beside ...message.Address) {
	n.t.Helper()
	n.Beside = beside[1:]
	n.Ready("", a)
	n.Beside = beside
	n.Refuses(message.Config, text, a)
	n.Beside = nil
}
