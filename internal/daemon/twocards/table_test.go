package twocards

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api/verdict"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const servedWithin = 10 * time.Second

// A cell is a layout with one fault.
type cell struct {
	layout
	onStandby bool
	card      card
	how       failure
}

func (c cell) String() string {
	return fmt.Sprintf("%s,standby=%v,%s-%s", c.layout, c.onStandby, c.card, c.how)
}

func allLayouts() (all []layout) {
	for _, third := range []thirdVote{defaultPair, witness, register, thirdNode} {
		for i := range 16 {
			l := layout{third: third, via: bothCards[i>>3&1], advertised: bothCards[i>>2&1], backends: bothCards[i>>1&1], quickStart: i&1 == 1}
			if third != defaultPair || l.via == front { // the gateway decides for the default pair
				all = append(all, l)
			}
		}
	}
	return all
}

func allCells() (all []cell) {
	for _, l := range allLayouts() {
		for _, onStandby := range []bool{false, true} {
			all = append(all, cell{l, onStandby, front, cable}, cell{l, onStandby, front, lateCarrier}, cell{l, onStandby, front, deadPort},
				cell{l, onStandby, back, cable}, cell{l, onStandby, back, deadPort})
		}
		for _, c := range bothCards {
			all = append(all, cell{l, false, c, switchRestart}, cell{l, false, c, switchRestartWithAddresses})
		}
	}
	return all
}

var sampleCells = []cell{
	{layout{third: witness, via: back, advertised: front, backends: back, quickStart: true}, false, front, cable},
	{layout{third: register, via: back, advertised: front, backends: front}, false, front, lateCarrier},
	{layout{third: defaultPair, via: front, advertised: back, backends: back}, false, back, cable},
	{layout{third: thirdNode, via: front, advertised: front, backends: back}, true, front, deadPort},
	{witnessBehind, false, back, switchRestart},
	{allBehind, false, back, switchRestart},
	{oneLAN, false, back, switchRestart},
}

// mustServe reports whether a warning is no excuse for an outage.
func (c cell) mustServe() bool {
	witnessRelays := c.third == witness && c.card == front && c.how != deadPort
	return c.onStandby || witnessRelays
}

// hasAllVotesBehindTheSwitch reports whether a switch that the clients do not need carries a majority. The manual states that price.
func (c cell) hasAllVotesBehindTheSwitch() bool {
	return c.how.hitsAllNodes() && c.card == back && c.advertised == back && c.via == back
}

// With -v, the test counts the cells that are only named.
func TestOneCardFails(t *testing.T) {
	cells, onlyNamed := allCells(), 0
	if testing.Short() {
		cells = sampleCells
	}
	hinted, served := map[layout][]layout{}, map[cell]bool{}
	for _, c := range cells {
		t.Run(c.String(), func(t *testing.T) {
			run(t, c.layout, func(t *testing.T, s *site) {
				named := checkFindings(t, s)
				if _, known := hinted[c.layout]; !known {
					hinted[c.layout] = s.hintedLayouts(t)
				}
				served[c] = tryFault(t, s, c)
				if served[c] || c.hasAllVotesBehindTheSwitch() {
					return
				}
				onlyNamed++
				if c.mustServe() || !slices.Contains(named, c.card.link()) {
					t.Errorf("clients are not served; doctor has named %v", named)
				}
			})
		})
	}
	checkHints(t, hinted, served)
	t.Logf("%d of %d cells are only named", onlyNamed, len(cells))
}

func checkFindings(t *testing.T, s *site) (named []string) {
	named = s.named()
	if isSound := s.via == s.advertised; isSound && len(named) > 0 {
		t.Errorf("doctor warns of %v in a sound layout", named)
	}
	// A third node has a peer behind each card, whichever of them it advertises.
	votesAreSplit := s.via == back && s.advertised == front || s.third == thirdNode && s.via != s.advertised
	if warns := verdict.CardLayout.In(s.standby.Status().Problems); warns != votesAreSplit {
		t.Errorf("status warns: %v, want %v", warns, votesAreSplit)
	}
	if s.third == register && len(s.setWarnings) != len(named) {
		t.Errorf("tiebreak set has said %v, and doctor names %v", s.setWarnings, named)
	}
	return named
}

// followHint does what status advises during an outage of the owner's clients.
func followHint(t *testing.T, s *site) {
	switch hints := strings.Join(s.owner.Status().Warnings, "\n"); {
	case strings.Contains(hints, "clients get no answer, run on n1: systemctl stop raftvip"):
		s.owner.Stop()
	case strings.Contains(hints, "raftvip node peers"):
		s.tellOtherAddresses(s.via)
	default:
		t.Errorf("status has no remedy:\n%s", hints)
	}
	t.Logf("the remedy has taken %v", s.unserved(2*servedWithin, s.owner))
	if !s.serves(s.owner) {
		t.Error("the remedy has not helped")
	}
}

func tryFault(t *testing.T, s *site, c cell) (served bool) {
	if c.how.hitsAllNodes() {
		return trySwitchRestart(t, s, c)
	}
	victim := s.owner
	if c.onStandby {
		victim = s.standby
	}
	var useless *dt.Machine
	if c.card == front || c.card == c.backends {
		useless = victim
	}
	repair := s.fail(victim, c.card, c.how)
	lost := s.unserved(servedWithin, useless)
	served = s.unserved(3*time.Second, useless) == 0
	t.Logf("unserved for %v; served afterwards: %v", lost, served)
	if c.onStandby && lost > 0 {
		t.Errorf("a fault of the standby has cost %v", lost)
	}
	if !served {
		followHint(t, s)
	}
	repair()
	if lost := s.unserved(7*time.Second, nil); lost > time.Second {
		t.Errorf("the repair has cost %v", lost)
	}
	return served
}
