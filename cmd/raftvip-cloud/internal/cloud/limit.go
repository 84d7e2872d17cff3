package cloud

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
)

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
