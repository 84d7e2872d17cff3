package guard

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// saveRuleset does what "nft list ruleset > /etc/nftables.conf" does, and returns the file.
func saveRuleset(t *testing.T, ns *netNS, prefix string) string {
	file := filepath.Join(t.TempDir(), "nftables.conf")
	must(t, os.WriteFile(file, []byte(prefix+run(t, ns, "nft", "list", "ruleset")), 0o600))
	return file
}

// ownWithNFT makes the node of a wire answer under a lease of an hour.
func ownWithNFT(t *testing.T) (*wire, *Guard, *prober) {
	needKernel(t, NFT)
	w := newWire(t)
	g := open(t, w.node, Options{Kind: NFT})
	must(t, g.Fence(map[netip.Addr]int{vip4: w.ifindex, vip6: w.ifindex}), g.Arm(1, vips), addVIPs(w.node))
	g.SetDeadline(1, boottime.Now()+time.Hour)
	p := newProber(t, w, 5*time.Millisecond)
	p.waitAnswered(t)
	return w, g, p
}

func TestSavedRulesetGrantsNoLeaseAtBoot(t *testing.T) {
	w, _, _ := ownWithNFT(t)
	file := saveRuleset(t, w.node, "")
	forKinds(t, func(t *testing.T, opts Options) {
		booted := newWire(t)
		must(t, addVIPs(booted.node))
		p := newProber(t, booted, 5*time.Millisecond)
		p.waitAnswered(t)
		run(t, booted.node, "nft", "-f", file)
		p.checkSilent(t, boottime.Now())

		g := open(t, booted.node, opts)
		must(t, g.Arm(2, vips))
		g.SetDeadline(2, boottime.Now()+time.Hour)
		p.waitAnswered(t)
		run(t, booted.node, "nft", "-f", file)
		must(t, g.Check())
		p.waitAnswered(t)
	})
}

func TestSavedRulesetLoadsBesideARunningGuard(t *testing.T) {
	for name, prefix := range map[string]string{"merged": "", "flushed": "flush ruleset\n"} {
		t.Run(name, func(t *testing.T) {
			w, g, p := ownWithNFT(t)
			ofOwner := saveRuleset(t, w.node, prefix)
			g.SetDeadline(1, 0)
			g.Settle(1)
			run(t, w.node, "nft", "-f", ofOwner)
			p.checkSilent(t, boottime.Now())

			must(t, g.Disarm(1, vips), g.Check())
			ofStandby := saveRuleset(t, w.node, prefix)
			run(t, w.node, "nft", "-f", ofOwner)
			p.checkSilent(t, boottime.Now())

			must(t, g.Arm(1, vips), g.Check())
			run(t, w.node, "nft", "-f", ofStandby)
			g.SetDeadline(1, boottime.Now()+time.Hour)
			p.waitAnswered(t)
			must(t, g.Check())
			if out := run(t, w.node, "nft", "list", "ruleset"); strings.Count(out, "ip daddr vmap") != 1 {
				t.Errorf("the copy is still there:\n%s", out)
			}
		})
	}
}

// A firewall is loaded before VLANs, bonds and bridges exist. nft refuses the index of a missing interface.
func TestSavedRulesetNamesInterfacesOnlyInItsHooks(t *testing.T) {
	w, g, _ := ownWithNFT(t)
	must(t, g.Arm(1, []netip.Addr{netip.MustParseAddr("fe80::1").WithZone(strconv.Itoa(w.ifindex))}), g.Disarm(1, vips))
	run(t, newNS(t), "sh", "-c", "grep -v ' hook ' "+saveRuleset(t, w.node, "")+" | nft -f -")
}
