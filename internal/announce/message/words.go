package message

import (
	"fmt"
	"net/netip"
	"slices"
)

// CutOption removes "NAME VALUE" from the arguments of a Way, and returns the value or "".
func CutOption(words []string, name string) (rest []string, value string) {
	i := slices.Index(words, name)
	if i < 1 || i == len(words)-1 {
		return words, ""
	}
	return slices.Concat(words[:i], words[i+2:]), words[i+1]
}

// Destination returns the prefix that a route for the address covers, and the other words. That is
// the value of the option "destination", or else the address alone.
func (a Address) Destination() (netip.Prefix, []string, error) {
	rest, text := CutOption(a.Words, "destination")
	if text == "" || rest[0] != "route" {
		return netip.PrefixFrom(a.Address, a.Address.BitLen()), a.Words, nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix != prefix.Masked() {
		return prefix, nil, &Error{Class: Config, Text: fmt.Sprintf("destination %q: must be a prefix without host bits, such as 0.0.0.0/0 or 10.8.0.0/16", text)}
	}
	return prefix, rest, nil
}
