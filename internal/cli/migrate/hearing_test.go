package migrate

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/check"
)

const (
	password = "authentication {\nauth_type PASS\nauth_pass lab\n}"
	unicast  = "unicast_peer {\n192.0.2.2\n}"
)

// edited returns the usual instance after some replacements.
func edited(oldNew ...string) string { return strings.NewReplacer(oldNew...).Replace(instance) }

func TestAdvertisementIsComparedWithTheFile(t *testing.T) {
	const accepted, unheard = "", "unheard"
	six := edited("192.0.2.10/24", "2001:db8::10/64")
	linkLocal := edited("192.0.2.10/24", "fe80::10/64")
	twoAddresses := instanceWith("virtual_ipaddress {\n192.0.2.20/24\n}")
	many := func(n int) string {
		var lines strings.Builder
		for i := range n {
			fmt.Fprintf(&lines, "\n2001:db8::%d/128\n", i+1)
		}
		return edited("192.0.2.10/24", lines.String())
	}
	for name, c := range map[string]struct {
		running, file string
		own           bool
		want          string
	}{
		"no edit":                       {running: instance, file: instance, want: accepted},
		"no edit, IPv6":                 {running: six, file: six, want: accepted},
		"no edit, no address":           {running: edited("virtual_ipaddress { 192.0.2.10/24 }", ""), file: edited("virtual_ipaddress { 192.0.2.10/24 }", ""), want: accepted},
		"an excluded address":           {running: instance, file: instanceWith("virtual_ipaddress_excluded {\n192.0.2.20\n}"), own: true, want: accepted},
		"a new password":                {running: instance, file: instanceWith(password), want: "has no authentication, and the file has auth_type PASS"},
		"no password any more":          {running: instanceWith(password), file: instance, want: "has auth_type PASS, and the file has no authentication"},
		"another password":              {running: instanceWith(password), file: instanceWith(strings.Replace(password, "lab", "new", 1)), want: "has another auth_pass than the file"},
		"the number":                    {running: instance, file: edited("id 7", "id 8"), want: "has virtual_router_id 7, and the file has 8"},
		"the number, IPv6":              {running: six, file: strings.Replace(six, "id 7", "id 8", 1), want: "has virtual_router_id 7, and the file has 8"},
		"the version":                   {running: instance, file: instanceWith("version 3"), want: "has version 2, and the file has 3"},
		"the interval":                  {running: instance, file: instanceWith("advert_int 2"), want: "has advert_int 1, and the file has 2"},
		"an interval that is adopted":   {running: instanceWith("version 3\nadvert_int 3"), file: instanceWith("version 3"), want: accepted},
		"an interval that is outwaited": {running: instanceWith("version 3\nadvert_int 4"), file: instanceWith("version 3"), want: "has advert_int 4, and the file has 1, which a start would not wait for; write the master's value here"},
		"an interval within the skew":   {running: instanceWith("version 3"), file: instanceWith("version 3\nadvert_int 0.3"), want: accepted},
		"more addresses than fit":       {running: many(89), file: many(100), own: true, want: accepted},
		"fewer addresses than fit":      {running: many(20), file: many(21), own: true, want: "lacks the file's address 2001:db8::21"},
		"the checksum":                  {running: instanceWith("version 3"), file: instanceWith("version 3\nv3_checksum_as_v2"), want: "has the other form of checksum (v3_checksum_as_v2)"},
		"the only address":              {running: instance, file: edited(".10/", ".99/"), want: "has the address 192.0.2.10, which virtual_ipaddress lacks"},
		"a further address":             {running: instance, file: twoAddresses, want: accepted},
		"a further address, the master": {running: instance, file: twoAddresses, own: true, want: "lacks the file's address 192.0.2.20"},
		"the interface":                 {running: instance, file: edited("lo\n", "eth1\n"), want: "is on lo, and the file has interface eth1"},
		"to unicast":                    {running: instance, file: instanceWith(unicast), want: "goes to 224.0.0.18, and the file has unicast_peer"},
		"to multicast":                  {running: instanceWith(unicast), file: instance, want: "goes to 192.0.2.2, and the file has the multicast group 224.0.0.18"},
		"a peer behind NAT":             {running: instanceWith(unicast), file: instanceWith("unicast_peer {\n198.18.0.1\n}"), want: accepted},
		"a checked peer":                {running: instanceWith(unicast), file: instanceWith("check_unicast_src\nunicast_peer {\n192.0.2.3\n}"), want: "comes from 192.0.2.1, which unicast_peer lacks"},
		"a checked peer, the master":    {running: instanceWith(unicast), file: instanceWith("check_unicast_src\nunicast_peer {\n192.0.2.2 max_ttl 250\n}"), own: true, want: accepted},
		"another peer, the master":      {running: instanceWith(unicast), file: instanceWith("unicast_peer {\n192.0.2.3\n}"), own: true, want: "goes to 192.0.2.2, which unicast_peer lacks"},
		"the owner of the address":      {running: instanceWith("priority 255\nstrict_mode"), file: instanceWith("priority 255\nstrict_mode"), own: true, want: accepted},
		"another site":                  {running: edited("id 7", "id 8", ".10/", ".99/"), file: instance, want: unheard},
		"the other family":              {running: six, file: instance, want: unheard},
		"another link's number":         {running: edited("lo\n", "eth1\n", ".10/", ".99/"), file: instance, want: unheard},
		"another link's fe80::10":       {running: strings.Replace(linkLocal, "lo\n", "eth1\n", 1), file: linkLocal, want: unheard},
	} {
		h := hearing{}
		h.add(parsed(t, c.file).Instances, advertOf(t, parsed(t, c.running).Instances[0], otherMachine, c.own))
		got := unheard
		if sender, heard := h["V"]; heard {
			got = sender.differs
		}
		if got != c.want {
			t.Errorf("%s: the difference is %q, want %q", name, got, c.want)
		}
	}
}

func TestLikeliestAdvertisementCountsInAnyOrder(t *testing.T) {
	advert := func(file string) Packet { return advertOf(t, parsed(t, file).Instances[0], otherMachine, false) }
	onPort, stranger := advert(edited("lo\n", "eth1\n")), advert(edited(".10/", ".99/"))
	resignation := advert(instance)
	resignation.Payload[2] = 0
	for want, packets := range map[string][]Packet{
		"":                                  {onPort, stranger, advert(instance)},
		"has version 3, and the file has 2": {onPort, stranger, advert(instanceWith("version 3")), resignation},
	} {
		for range 2 {
			h := hearing{}
			for _, p := range packets {
				h.add(parsed(t, instance).Instances, p)
			}
			if got := h["V"].differs; got != want {
				t.Errorf("the difference is %q, want %q", got, want)
			}
			slices.Reverse(packets)
		}
	}
}

func TestHeadersAndPaddingAreTakenOff(t *testing.T) {
	advert, addresses := []byte{0x21, 7, 100, 0, 2, 1, 0, 0}, slices.Concat(otherMachine.AsSlice(), thisMachine.AsSlice())
	for name, ip := range map[string][]byte{
		"padding": slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0, 0, 255, 112, 0, 0}, addresses, advert, make([]byte, 18)),
		"AH":      slices.Concat([]byte{0x45, 0, 0, 52, 0, 0, 0, 0, 255, 51, 0, 0}, addresses, []byte{112, 4}, make([]byte, 22), advert),
	} {
		d, ok := datagramIn(ip)
		if !ok || !bytes.Equal(d.Payload, advert) || d.Source != otherMachine || d.Destination != thisMachine || d.TTL != 255 {
			t.Errorf("%s: datagramIn = %+v, %v; want the payload %v", name, d, ok, advert)
		}
	}
}

func TestPreemptionNeedsABetterPriorityInTheWholeGroup(t *testing.T) {
	second := edited("V {", "W {", "id 7", "id 8", ".10/", ".20/")
	group := "vrrp_sync_group G {\ngroup {\nV\nW\n}\n}\n"
	masters := map[string]master{"V": {addr: netip.MustParseAddr("192.0.2.1"), priority: 100}, "W": {addr: netip.MustParseAddr("192.0.2.1"), priority: 100}}
	for name, c := range map[string]struct {
		file string
		v, w check.InstanceReport
		want bool
	}{
		"better":         {file: instance, v: check.InstanceReport{Effective: 101}, want: true},
		"equal":          {file: instance, v: check.InstanceReport{Effective: 100}},
		"lowered":        {file: instanceWith("priority 150"), v: check.InstanceReport{Base: 150, Effective: 90}},
		"nopreempt":      {file: instanceWith("nopreempt"), v: check.InstanceReport{Effective: 150}},
		"preempt_delay":  {file: instanceWith("preempt_delay 300"), v: check.InstanceReport{Effective: 150}},
		"in fault":       {file: instance, v: check.InstanceReport{Effective: 150, Faults: []string{"down"}}},
		"half a group":   {file: group + instance + second, v: check.InstanceReport{Effective: 150}, w: check.InstanceReport{Effective: 50}},
		"a whole group":  {file: group + instance + second, v: check.InstanceReport{Effective: 150}, w: check.InstanceReport{Effective: 150}, want: true},
		"one of the two": {file: instance + second, v: check.InstanceReport{Effective: 50}, w: check.InstanceReport{Effective: 150}, want: true},
	} {
		c.v.Name, c.w.Name = "V", "W"
		if in, _ := preempting(parsed(t, c.file), masters, []check.InstanceReport{c.v, c.w}); (in != nil) != c.want {
			t.Errorf("%s: preempting finds an instance: %v, want %v", name, in != nil, c.want)
		}
	}
}
