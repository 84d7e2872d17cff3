// Package cloud is the provider-independent part of the driver that moves addresses to their owner
// through a cloud's API. Each provider is a subpackage; cmd/raftvip-cloud registers them.
package cloud

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A Provider moves addresses to this machine through one cloud's API. Its methods may be called
// concurrently and return errors made by Fault. Each method reports invalid Words of an address
// with class message.Config.
type Provider interface {
	// Preflight returns an error if Ensure could not succeed here: credentials, objects,
	// permissions. It changes nothing. beside has the addresses of other instances, which count
	// against limits and are not checked otherwise.
	Preflight(ctx context.Context, all, beside []message.Address) error
	// Observe reports whether this machine has all the addresses, and otherwise their holder.
	Observe(ctx context.Context, all []message.Address) (Location, error)
	// Ensure moves the addresses to this machine and changes nothing else. It returns when the
	// cloud confirms the move, or throttles the confirmation (SkipWait).
	Ensure(ctx context.Context, all []message.Address) (changed bool, err error)
}

// A Location is where a cloud delivers addresses.
type Location struct {
	Here   bool   // all of them to this machine
	Holder string // who has them otherwise, as the cloud calls it; "": nobody, or not known
	// Self has every name that Holder can be on another machine while this one has the addresses.
	Self []string
}

// See adds one address to a location that began with Here. The first known holder counts.
// self are this machine's names for that address.
func (l *Location) See(here bool, holder string, self ...string) {
	for _, name := range self {
		if name != "" && !slices.Contains(l.Self, name) {
			l.Self = append(l.Self, name)
		}
	}
	if !here && (l.Here || l.Holder == "") {
		l.Here, l.Holder = false, holder
	}
}

// A Maker creates a provider. The provider must send every request, including a library's retries,
// through the given client, which refuses changes when the lease is nearly over. It is best to turn
// such retries off.
type Maker struct {
	New func(context.Context, message.Cloud, *http.Client) (Provider, error)
	// Reads reports whether a request other than GET or HEAD is read-only, such as a token request.
	// It may be nil.
	Reads func(*http.Request) bool
}

// Fits returns an error if a place, such as an interface, lacks some of the wanted addresses and
// would exceed the provider's limit with them and those of other instances.
func Fits[T comparable](place, provider string, limit int, has, wanted, beside []T) error {
	all := make(map[T]bool)
	for _, a := range slices.Concat(has, wanted, beside) {
		all[a] = true
	}
	if len(all) <= limit || !slices.ContainsFunc(wanted, func(a T) bool { return !slices.Contains(has, a) }) {
		return nil
	}
	return &message.Error{Class: message.Config, Text: fmt.Sprintf("there would be %d %s, and %s allows %d", len(all), place, provider, limit)}
}

// MovedBy returns the addresses whose first word is way.
func MovedBy(way string, all []message.Address) []message.Address {
	return slices.DeleteFunc(slices.Clone(all), func(a message.Address) bool { return len(a.Words) == 0 || a.Words[0] != way })
}
