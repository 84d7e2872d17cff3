package loopback

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

func TestOnlyOwnCopiesAreRemoved(t *testing.T) {
	all := []netip.Addr{netip.MustParseAddr("10.0.0.50"), netip.MustParseAddr("10.0.0.51"), netip.MustParseAddr("2001:db8::50")}
	for _, noMarks := range []bool{false, true} {
		host, dir := viptest.NewHost(&viptest.Trace{}, "lo"), t.TempDir()
		host.NoMarks = noMarks
		host.Configure("lo", "10.0.0.50/32")
		if _, missing, err := Set(host, dir, all); len(missing) > 0 || err != nil || len(host.Has("lo")) != len(all) {
			t.Fatalf("without marks: %t; lo has %v, and lacks %v: %v", noMarks, host.Has("lo"), missing, err)
		}
		if removed, _, err := Set(host, dir, nil); !slices.Equal(removed, all[1:]) || err != nil || len(host.Has("lo")) != 1 {
			t.Errorf("without marks: %t; removed %v, and left %v: %v", noMarks, removed, host.Has("lo"), err)
		}
	}
}

// A crowdedHost has too many links to list.
type crowdedHost struct{ *viptest.Host }

func (crowdedHost) Links() ([]vip.Link, error) { return nil, errors.New("all links were listed") }

func (h crowdedHost) Link(index int) (vip.Link, error) {
	all, err := h.Host.Links()
	return all[index-1], err
}

func TestOnlyTheLoopbackIsRead(t *testing.T) {
	host := crowdedHost{viptest.NewHost(&viptest.Trace{}, "lo")}
	if _, _, err := Set(host, t.TempDir(), []netip.Addr{netip.MustParseAddr("10.0.0.50")}); err != nil || len(host.Has("lo")) != 1 {
		t.Errorf("lo has %v: %v", host.Has("lo"), err)
	}
}
