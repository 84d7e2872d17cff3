package cloudtest

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil"
)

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
