package twocards

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The nodes find each other on the back LAN, so their heartbeats no longer watch the clients' port.
func TestPreferredNodeWithADeadPortDoesNotKeepTheAddress(t *testing.T) {
	for _, third := range testutil.Sample(register, witness, thirdNode) {
		t.Run(string(third), func(t *testing.T) {
			run(t, layout{third: third, via: front, advertised: front, backends: back}, func(t *testing.T, s *site) {
				s.tellOtherAddresses(back)
				repair := s.fail(s.owner, front, deadPort)
				if lost := s.unserved(time.Minute, s.owner); lost > servedWithin/2 {
					t.Errorf("clients were not served for %v", lost)
				}
				repair()
				s.AwaitOwner(dt.VIP, s.owner)
			})
		})
	}
}

// Only the daemons' port is closed on the front LAN, as behind NAT without hairpinning.
func TestDetourAloneMovesNothing(t *testing.T) {
	for _, faults := range testutil.Sample(dt.LANFaults{GatewayOff: true, OnlyVRRP: true}, dt.LANFaults{}, dt.LANFaults{OnlyVRRP: true}, dt.LANFaults{GatewayOff: true}) {
		run(t, layout{third: witness, via: front, advertised: front, backends: back}, func(t *testing.T, s *site) {
			s.tellOtherAddresses(back)
			s.LAN.Set(faults)
			between := dt.Direction{From: s.owner.IP, To: s.standby.IP}
			s.Net.CutCalls(between, between.Reverse())
			before := s.Takeovers()
			time.Sleep(20 * time.Second)
			s.LAN.Requests(s.standby)
			time.Sleep(10 * time.Second)
			if len(s.LAN.Requests(s.standby)) == 0 {
				t.Errorf("%+v: the standby does not probe the owner", faults)
			}
			if moves, gap := s.Takeovers()-before, s.LongestGap(); moves > 0 || gap > 0 {
				t.Errorf("%+v: %d moves, and a gap of %v", faults, moves, gap)
			}
		})
	}
}

func TestWarningStaysUntilTheNewAddressesWork(t *testing.T) {
	run(t, witnessBehind, func(t *testing.T, s *site) {
		open := s.Net.CutCalls(dt.Direction{From: s.owner.IP, To: back.of(s.standby)}, dt.Direction{From: s.standby.IP, To: back.of(s.owner)})
		for _, m := range []*dt.Machine{s.standby, s.owner} {
			_, err := m.Reload(s.file(m, back))
			testutil.Must(t, err)
			time.Sleep(20 * time.Second)
		}
		if st := s.owner.Status(); !verdict.CardLayout.In(st.Problems) {
			t.Errorf("with a closed port, status says only %q", st.Warnings)
		}
		open()
		time.Sleep(3 * time.Minute)
		if st := s.owner.Status(); len(st.Problems) > 0 {
			t.Errorf("with an open port, status says %q", st.Warnings)
		}
	})
}

func TestDoctorNamesAPortThatNothingWatches(t *testing.T) {
	run(t, layout{third: witness, via: back, advertised: back, backends: back, noGateway: true}, func(t *testing.T, s *site) {
		if named := s.named(); !slices.Equal(named, []string{dt.Link}) {
			t.Errorf("doctor names %v", named)
		}
		if problems := s.owner.Status().Problems; len(problems) > 0 {
			t.Errorf("status says %v", problems)
		}
	})
}
