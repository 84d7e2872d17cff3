package vip

import "testing"

func TestOnlyAddressOfAnIPv6PrefixIsNotDeprecated(t *testing.T) {
	for name, tt := range map[string]struct {
		Address
		cover
		want bool
	}{
		"a router's address":    {Address{Prefix: pfx("2001:db8::1/64")}, uncovered, true},
		"beside an own address": {Address{Prefix: pfx("2001:db8::1/64")}, sameSubnet, false},
		"with preferred_lft 0":  {Address{Prefix: pfx("2001:db8::1/64"), Deprecated: true}, uncovered, false},
		"a host address":        {Address{Prefix: pfx("2001:db8::1/128")}, uncovered, false},
		"a link-local address":  {Address{Prefix: pfx("fe80::1/64")}, uncovered, false},
	} {
		if got := tt.standsForItsPrefix(tt.cover); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
