package migrate

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/slips"
)

var (
	threeByMulticast = slips.Layout{Machines: 3}
	nextLine         = regexp.MustCompile(`echo \S+ \| raftvip migrate .*`)
)

// says runs a line that has to succeed and to print each part. It returns the printed line for the next machine, or "".
func (s *fakeSite) says(machine int, line string, parts ...string) string {
	s.t.Helper()
	r := s.Run(machine, line)
	if r.Failed {
		s.t.Fatalf("%q on machine %d has failed:\n%s", line, machine, r.Text)
	}
	wantText(s.t, r.Text, parts...)
	return nextLine.FindString(r.Text)
}

func TestSlipsLeaveOneMasterAndAWayToFinish(t *testing.T) {
	layouts := slices.Clone(slips.Layouts)
	for _, layout := range slips.Layouts {
		layout.Moves = true
		layouts = append(layouts, layout)
	}
	for _, layout := range layouts {
		for _, slip := range slips.All(layout) {
			onSite(t, layout.String()+"/"+slip.Name, layout, "", func(t *testing.T, s *fakeSite) {
				slip.Play(t, s, layout)
				if foreseeable := (layout.Unicast || layout.Machines < 3) && !slip.Overrules; foreseeable && s.rashEnds > 0 {
					t.Errorf("VRRP went off %d times beside a known keepalived; want never", s.rashEnds)
				}
			})
		}
	}
}

// With nopreempt the old master stays silent after the takeover, so only the first machine has heard it.
func TestVRRPStaysOnForTheLastMasterHeard(t *testing.T) {
	for more, says := range map[string]string{"": "the VRRP master 192.0.2.11 is not a member", "nopreempt\n": "the last VRRP master 192.0.2.11 is not a member"} {
		onSite(t, says, slips.Layout{Machines: 3, Moves: true}, more, func(t *testing.T, s *fakeSite) {
			line := s.says(slips.Third, s.says(slips.Backup, "raftvip migrate"), says)
			s.says(slips.Master, line, "The migration is complete")
			if s.rashEnds > 0 {
				t.Errorf("VRRP went off %d times beside the last master; want never", s.rashEnds)
			}
		})
	}
}

func TestWatchNamesTheSilentBackup(t *testing.T) {
	for says, deaf := range map[string]bool{"192.0.2.13 has become a second VRRP master": false, "MAC address 02:00:00:00:00:03 has claimed 192.0.2.10": true} {
		onSite(t, says, threeByMulticast, "", func(t *testing.T, s *fakeSite) {
			s.deaf = deaf
			line := s.says(slips.Master, s.says(slips.Backup, "raftvip migrate", "add --keep-vrrp"), says, "VRRP is on again")
			s.says(slips.Third, line, "The migration is complete")
		})
	}
}

func TestFinishOverrulesAPeerThatIsGone(t *testing.T) {
	onSite(t, "unicast", slips.Layout{Machines: 3, Unicast: true}, "", func(t *testing.T, s *fakeSite) {
		s.machines[slips.Third].old = fakeUnit{}
		s.says(slips.Master, s.says(slips.Backup, "raftvip migrate")+" --force", "VRRP stays on", "(192.0.2.13)", "raftvip migrate --finish")
		s.says(slips.Backup, "raftvip migrate --finish", "The migration is complete", "if that machine returns")
		if r := s.Run(slips.Third, "raftvip migrate --finish"); !r.Failed || !strings.Contains(r.Text, "--finish needs a machine on which raftvip") {
			t.Errorf("--finish without raftvip gives %+v; want a refusal", r)
		}
	})
}

func TestVRRPStaysOnForAMemberThatStillRunsKeepalived(t *testing.T) {
	onSite(t, "interrupted", slips.Layout{Machines: 3, Moves: true}, "", func(t *testing.T, s *fakeSite) {
		s.Interrupt(slips.Third, s.says(slips.Backup, "raftvip migrate"), "has taken over")
		line := s.says(slips.Master, s.says(slips.Backup, "raftvip migrate"), "raftvip does not answer on the member lb3")
		s.says(slips.Third, line, "The migration is complete")
	})
}

// The third machine was off during the migration.
func TestMachineThatWasLeftBehindNeedsNoForce(t *testing.T) {
	for name, lineOf := range map[string]func(*fakeSite) string{
		"the line of migrate": func(s *fakeSite) string { return s.says(slips.Backup, "raftvip migrate", "192.0.2.13 has become") },
		"a plain token": func(s *fakeSite) string {
			return "echo " + s.machines[slips.Backup].cluster.newToken(time.Hour) + " | raftvip migrate 192.0.2.12 --token-file -"
		},
	} {
		onSite(t, name, threeByMulticast, "", func(t *testing.T, s *fakeSite) {
			s.machines[slips.Third].old = fakeUnit{}
			s.says(slips.Master, s.says(slips.Backup, "raftvip migrate"), "The migration is complete")
			s.machines[slips.Third].old = fakeUnit{true, true}
			if got := s.Answering(); len(got) != 2 {
				t.Fatalf("the machines %v answer after the return of the third; want two", got)
			}
			s.says(slips.Third, lineOf(s), "The migration is complete")
			if got := s.Answering(); len(got) != 1 {
				t.Errorf("the machines %v answer at the end; want one", got)
			}
		})
	}
}

func TestInvitationCarriesTheMasters(t *testing.T) {
	sent := invitation{token: "T", digest: "d", barred: []string{"1"}, naming: naming{"a", "b"},
		masters: []netip.Addr{netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("fe80::1")}}
	if got := parseInvitation(sent.String()); !slices.Equal(got.masters, sent.masters) || !slices.Equal(got.barred, sent.barred) || got.naming != sent.naming {
		t.Errorf("parseInvitation(%q) = %+v; want %+v", sent, got, sent)
	}
}

func TestSecondMachinePassesOnNoMasterThatMayBeAMember(t *testing.T) {
	onBackup(t, "its report is late", instance, func(t *testing.T, h *fakeHost) {
		h.spoil = func(st *api.Status) { st.VRRP[0].LastMaster = &api.VRRPMaster{Address: netip.MustParseAddr("fe80::2")} }
		testutil.Must(t, h.run(Options{Peer: "there", Token: "TOKEN", KeepVRRP: true}))
		if got := parseInvitation(h.invited().Token).masters; len(got) > 0 {
			t.Errorf("the printed line has the masters %v; want none", got)
		}
	})
}

func TestClaimSinceAllowsForTheOwnersClock(t *testing.T) {
	since := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		claim api.Claim
		ahead float64
		want  bool
	}{
		"new":                       {api.Claim{Last: since.Add(time.Second)}, 0, true},
		"old":                       {api.Claim{Last: since.Add(-time.Second)}, 0, false},
		"by a member":               {api.Claim{Last: since.Add(time.Second), Member: "lb1"}, 0, false},
		"old, by a clock ahead":     {api.Claim{Last: since.Add(time.Second)}, 10, false},
		"new, by a clock that lags": {api.Claim{Last: since.Add(-time.Second)}, -10, true},
	} {
		st := api.Status{Nodes: []api.Node{{ID: "owner", ClockOffset: c.ahead, Claims: []api.Claim{c.claim}}}}
		if _, got := claimSince(st, since); got != c.want {
			t.Errorf("%s: claimSince = %v; want %v", name, got, c.want)
		}
	}
}

func TestMasterInAPacket(t *testing.T) {
	six := strings.NewReplacer("V {", "W {", "192.0.2.10/24", "2001:db8::10/64").Replace(instance)
	c, diags := config.LoadBytes("k.conf", []byte(instance+six), config.Options{Stage: config.StageBeside})
	if c == nil {
		t.Fatal(diags)
	}
	packet := func(from string, vrid, priority byte, listed string) []byte {
		sender, header := netip.MustParseAddr(from), append([]byte{0x45, 0, 0, 32}, make([]byte, 8)...)
		if sender.Is6() {
			header = []byte{0x60, 0, 0, 0, 0, 24, 0, 0}
		}
		return slices.Concat(header, sender.AsSlice(), sender.AsSlice(), []byte{0x31, vrid, priority, 1, 0, 100, 0, 0}, netip.MustParseAddr(listed).AsSlice())
	}
	for name, p := range map[string]struct {
		packet []byte
		want   string
	}{
		"IPv4":               {packet("192.0.2.13", 7, 100, "192.0.2.10"), "192.0.2.13"},
		"IPv6":               {packet("fe80::13", 7, 100, "2001:db8::10"), "fe80::13"},
		"a master resigns":   {packet("192.0.2.13", 7, 0, "192.0.2.10"), ""},
		"another number":     {packet("192.0.2.13", 8, 100, "192.0.2.10"), ""},
		"another site":       {packet("192.0.2.13", 7, 100, "192.0.2.99"), ""},
		"a truncated list":   {packet("192.0.2.13", 7, 100, "192.0.2.10")[:30], ""},
		"a truncated header": {packet("192.0.2.13", 7, 100, "192.0.2.10")[:22], ""},
		"nothing":            {nil, ""},
	} {
		if sender, found := masterIn(p.packet, c.Instances); found != (p.want != "") || found && sender.String() != p.want {
			t.Errorf("%s: masterIn = %v, %v; want %q", name, sender, found, p.want)
		}
	}
}
