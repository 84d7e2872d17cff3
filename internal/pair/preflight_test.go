package pair

import (
	"maps"
	"strings"
	"testing"
	"time"
)

func (m *machine) preflight() Preflight { return m.keeper.Status().Own.Preflight }

func TestStoreThatBeginsToOverwriteIsFound(t *testing.T) {
	for _, silently := range []bool{false, true} {
		inLab(t, byRegister, func(l *lab, a, b *machine) {
			l.overwrites, l.silently = true, silently
			l.expect(2*PreflightEvery+aWhile, "a", "the vote follows the owner")
			for _, m := range []*machine{a, b} {
				if fault := m.preflight().Fault; !strings.Contains(fault, "overwritten") {
					t.Errorf("%s reports %q", m.id, fault)
				}
			}
			l.overwrites = false
			l.expect(PreflightRetry+aWhile, "", "the store is repaired")
		})
	}
}

func TestStandbyDoesNotOverwriteTheOwnersClaim(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, _ *machine) {
		l.overwrites = true
		l.cut()
		l.expect(aWhile, "a", "before a test has found the fault")
	})
}

func TestNoClaimInAStoreThatIsKnownToOverwrite(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		l.overwrites, a.unfit, b.unfit = true, true, true // both would claim at about the same time
		l.cut()
		k := [2]*Keeper{a.keeper, b.keeper}
		l.during(func() { k[0].TestRegister(l.t.Context()); k[1].TestRegister(l.t.Context()) })
		l.expect(time.Minute, "", "the store overwrites")
	})
}

func TestExpiredScratchCellIsNoFault(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		maps.DeleteFunc(l.cells, func(cell, _ string) bool { return strings.HasPrefix(cell, "scratch/") })
		for range PreflightEvery / time.Second {
			l.pass(time.Second)
			if a.preflight().Fault != "" {
				l.t.Fatal(a.preflight().Fault)
			}
		}
		if len(l.cells) != 3 {
			t.Errorf("want the marker and two scratch cells: %v", l.cells)
		}
	})
}

func TestEstimateOfAClaimIncludesTheWrite(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		l.storeTime = 200 * time.Millisecond
		l.pass(scratchEvery + 5*PreflightEvery)
		if took := a.preflight().Took; took < l.storeTime {
			t.Errorf("the estimate is %s, but a write takes %s", took, l.storeTime)
		}
	})
}

func TestFailingTestReusesItsCell(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		cells := len(l.cells)
		l.forgetful = true
		l.pass(2 * scratchEvery)
		if added := len(l.cells) - cells; added > 2 || a.preflight().Fault == "" {
			t.Errorf("%d new cells, and the fault %q", added, a.preflight().Fault)
		}
	})
}

func TestTimeoutAppliesToEachRequest(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		for slow, fails := range map[time.Duration]bool{requestWithin / 2: false, requestWithin: true} {
			l.slow = slow
			l.pass(2 * PreflightEvery)
			if (a.preflight().Fault != "") != fails {
				t.Errorf("requests of %s give the fault %q", slow, a.preflight().Fault)
			}
		}
	})
}
