// Package cloud is the provider-independent part of the driver that moves addresses to their owner
// through a cloud's API. Each provider is a subpackage; cmd/raftvip-cloud registers them.
package cloud

import (
	"context"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A Provider has a cloud deliver addresses to this machine. Its methods may run at the same
// time, and return errors made by Fault. Where the words of an address are wrong, each of them
// says so with message.Config.
type Provider interface {
	// Preflight returns an error if Ensure could not succeed here: credentials, objects,
	// permissions. It changes nothing.
	Preflight(ctx context.Context, all []message.Address) error
	// Observe says whether this machine has all of the addresses, and else who has them.
	Observe(ctx context.Context, all []message.Address) (Sight, error)
	// Ensure has them delivered to this machine, and touches nothing else. It returns when the
	// cloud says that they are.
	Ensure(ctx context.Context, all []message.Address) (changed bool, err error)
}

// A Sight is where a cloud delivers addresses.
type Sight struct {
	Here   bool   // all of them to this machine
	Holder string // who has them otherwise, as the cloud calls it; "": nobody, or not known
}

// A Maker makes a provider. The client refuses to change anything when the lease is nearly over,
// so every request goes through it, also those that a library repeats by itself; better it
// repeats none.
type Maker struct {
	New func(context.Context, message.Cloud, *http.Client) (Provider, error)
	// Reads says of a request whose method is neither GET nor HEAD that it changes nothing all
	// the same, such as one for a token. nil: there is none.
	Reads func(*http.Request) bool
}
