package lan

import (
	"encoding/hex"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

var (
	key, oldKey  = []byte("key"), []byte("old key")
	example      = advert{flags: fromLower | connected, seq: 2, ack: 1, entries: map[uint32]entry{keyOf("default"): {serving, 3, 150}}}
	namedExample = advert{flags: example.flags | named, seq: 2, ack: 1, entries: example.entries}
	nodes        = [2]string{"a-1", "b-2"}
)

// Nodes of different versions exchange this format.
func TestFormatOfAnAdvertisement(t *testing.T) {
	const want = "52565031" + "09" + "01" + "0000000000000002" + "0000000000000001" + "e35e00df" + "04" + "0003" + "0096"
	sealed := example.seal(key, nodes)
	body, tags := sealed[:len(sealed)-2*tagLen], sealed[len(sealed)-2*tagLen:]
	if got := hex.EncodeToString(body); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if want := slices.Concat(tagOf(key, body), tagOf(key, append([]byte("a-1 b-2 "), body...))); !slices.Equal(tags, want) {
		t.Errorf("the tags are %x, want %x", tags, want)
	}
	if _, ok := openAdvert(sealed, [][]byte{key}, [2]string{"a-1", "c-3"}); ok {
		t.Error("another pair reads it")
	}
}

func TestOnlyWholeAuthenticAdvertisementsAreRead(t *testing.T) {
	sealed, keys := namedExample.seal(oldKey, nodes), [][]byte{key, oldKey}
	if got, ok := openAdvert(append(slices.Clone(sealed), 0, 0), keys, nodes); !ok || !reflect.DeepEqual(got, namedExample) {
		t.Errorf("with padding: %+v, %t", got, ok)
	}
	if _, ok := openAdvert(sealed, keys[:1], nodes); ok {
		t.Error("another cluster's advertisement was read")
	}
	for i := range sealed {
		changed := slices.Clone(sealed)
		changed[i] ^= 1
		_, forged := openAdvert(changed, keys, nodes)
		if _, short := openAdvert(sealed[:i:i], keys, nodes); forged || short {
			t.Errorf("byte %d: read if changed %t, if missing %t", i, forged, short)
		}
	}
}

func TestAdvertisementOfAllGroupsFitsAFrame(t *testing.T) {
	a, addr, mac := advert{flags: named, entries: map[uint32]entry{}}, netip.MustParseAddr("2001:db8::1"), make([]byte, 6)
	for i := range uint32(state.MaxGroups + 1) {
		a.entries[i] = entry{}
	}
	frame := routedFrame(mac, mac, addr, addr, a.seal(key, nodes))
	payload, _ := unwrap(frame, IPv6)
	if got, ok := openAdvert(payload, [][]byte{key}, nodes); !ok || len(got.entries) != len(a.entries) || len(frame) > maxFrame {
		t.Errorf("%d groups in %d bytes", len(got.entries), len(frame))
	}
}

func TestChecksumOfRFC1071(t *testing.T) {
	if got := checksum([]byte{0, 1, 0xf2, 3, 0xf4, 0xf5, 0xf6, 0xf7}); got != ^uint16(0xddf2) {
		t.Errorf("%#x", got)
	}
}

func TestPreflightJudgesTheAnswers(t *testing.T) {
	target := Target{Link: "eth0", Addr: netip.MustParseAddr("192.0.2.10")}
	from := func(mac string) neighborFrame {
		return neighborFrame{link: "eth0", addr: target.Addr, mac: mac, own: mac == "own"}
	}
	owner, standby := Heard{Probe: true, Answers: true, MACs: []string{"peer"}}, Heard{Probe: true}
	for name, tt := range map[string]struct {
		peer              Heard
		frames            []neighborFrame
		stranger, unheard bool
	}{
		"the owner answers":                  {owner, []neighborFrame{from("peer")}, false, false},
		"this node owns":                     {standby, []neighborFrame{from("own")}, false, false},
		"the answer is lost":                 {owner, nil, false, true},
		"a hypervisor answers for the owner": {Heard{Answers: true, MACs: owner.MACs}, []neighborFrame{from("peer")}, false, true},
		"proxy ARP":                          {owner, []neighborFrame{from("peer"), from("router")}, true, false},
	} {
		if stranger, err := judge(target, tt.peer, tt.frames); (stranger != "") != tt.stranger || errors.Is(err, errUnheard) != tt.unheard {
			t.Errorf("%s: %q, %v", name, stranger, err)
		}
	}
}

func TestProbesCoverEachInstanceLinkAndFamily(t *testing.T) {
	at := func(instance, link, addr string) Target {
		return Target{Instance: instance, Link: link, Addr: netip.MustParseAddr(addr)}
	}
	all := []Target{
		at("a", "eth0", "192.0.2.1"), at("a", "eth0", "192.0.2.2"), at("a", "eth0", "2001:db8::1"),
		at("a", "eth1", "198.51.100.1"), at("b", "eth0", "192.0.2.3"),
	}
	if got := sample(all, 1); !slices.Equal(got, all[1:]) {
		t.Errorf("%v, want %v", got, all[1:])
	}
}

func TestVRRPMasterIsAStrangerOnlyBesideAnOwner(t *testing.T) {
	target := Target{Link: "eth0", Addr: netip.MustParseAddr("192.0.2.10"), Hybrid: true}
	frames := []neighborFrame{{link: "eth0", addr: target.Addr, mac: "keepalived"}}
	for _, peerAnswers := range []bool{false, true} {
		if stranger, _ := judge(target, Heard{Probe: true, Answers: peerAnswers}, frames); (stranger != "") != peerAnswers {
			t.Errorf("the peer answers: %v; got %q", peerAnswers, stranger)
		}
	}
}
