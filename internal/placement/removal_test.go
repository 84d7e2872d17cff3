package placement

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

// sketched reads "A:1,2 B:3" as instances with the last bytes of their addresses. A command has added "default".
func sketched(text string) (out []state.Instance) {
	for word := range strings.FieldsSeq(text) {
		name, list, _ := strings.Cut(word, ":")
		in := state.Instance{Name: name, FromFile: name != "default"}
		for last := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
			in.Addresses = append(in.Addresses, state.Address{Prefix: netip.MustParsePrefix("192.0.2." + last + "/24")})
		}
		out = append(out, in)
	}
	return out
}

func TestEditKeepsWhatAnotherFileHas(t *testing.T) {
	for _, c := range []struct{ name, cluster, edited, other, want string }{
		{"a typing error", "A:1,2", "A:9,2", "A:1,2", "A:1,9,2"},
		{"both files agree", "A:1,2", "A:9,2", "A:9,2", "A:9,2"},
		{"they agree on one of two removals", "A:1,2,3", "A:3", "A:2,3", "A:2,3"},
		{"no other file", "A:1", "B:9", "", "B:9"},
		{"a new name", "A:1", "B:1", "A:1", "A:1"},
		{"a new name and a new address", "A:1", "B:1,2", "A:1", "B:2 A:1"},
		{"a lost instance", "A:1 B:2", "A:1", "A:1 B:2", "A:1 B:2"},
		{"the other file has the address under another name", "A:1 B:2", "A:1", "A:1 C:2", "A:1 B:2"},
		{"an address in the wrong instance", "A:1,2 B:3", "A:1 B:2,3", "A:1,2 B:3", "A:2,1 B:3"},
		{"the other file has hooks for the addresses of a command", "default:1", "A:1,2", "default:", "A:2"},
	} {
		other := Filed{Instances: make(map[string][]netip.Addr)}
		for _, in := range sketched(c.other) {
			other.Instances[in.Name] = ipsOf(in.Addresses)
		}
		held := other.Holds(Removals(sketched(c.cluster), sketched(c.edited)))
		if got := Keeping(sketched(c.edited), slices.Concat(held, held)); fmt.Sprint(got) != fmt.Sprint(sketched(c.want)) { // two members hold them
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}
