package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A siteCase is a chore on one machine, and then a fault.
type siteCase struct {
	chore *chore
	on    role
	fault *siteFault
}

func (c siteCase) String() string {
	return fmt.Sprintf("%s on %s, then %s", c.chore.name, c.on, c.fault.name)
}

// pastOutages returns the cases that a release has failed. Every draw has them.
func pastOutages() map[*siteKind][]siteCase {
	return map[*siteKind][]siteCase{
		backendsSite:     {{noChore, theOwner, powerLoss}},
		hybridSite:       {{noChore, theOwner, deadService}},
		routersSite:      {{noChore, theOwner, powerLoss}, {removeLAN, theStandby, pulledCable}},
		hostNamesSite:    {{noChore, theOwner, pulledCable.compared()}},
		peersSite:        {{restartSwitch, theOwner, deadPort}, {restartSwitch, theOwner, pulledCable.compared()}},
		largeTablesSite:  {{runDoctor, theOwner, deadService}, {idleWhile, theOwner, powerLoss}},
		privateCloudSite: {{noChore, theOwner, standbysSecondCable}},
		redHatSite:       {{noChore, theOwner, deadService}},
		twoLANsSite:      {{restartNetwork, theStandby, pulledCable}},
		haproxyGuideSite: {{addInstance, theStandby, deadService}, {addLAN, theStandby, deadService}, {restartJournald, theStandby, powerLoss}},
	}
}

// drawCases lets every site meet every fault, and every chore a dead service and a power loss.
func drawCases(seed uint64) map[*siteKind][]siteCase {
	random, cases := rand.New(rand.NewPCG(seed, 0)), pastOutages()
	add := func(k *siteKind, c *chore, f *siteFault) {
		cases[k] = append(cases[k], siteCase{c, []role{theOwner, theStandby}[random.IntN(2)], f})
	}
	for _, f := range siteFaults {
		met := func(k *siteKind) int { return countCases(cases[k], func(c siteCase) bool { return c.fault == f }) }
		if f == deadService || f == powerLoss {
			for _, c := range slices.Backward(chores) { // the edits first, which suit fewer sites
				suited := shuffledWhere(random, siteKinds, c.suits)
				add(slices.MinFunc(suited, func(a, b *siteKind) int { return met(a) - met(b) }), c, f)
			}
		}
		for _, k := range siteKinds {
			if met(k) == 0 {
				add(k, shuffledWhere(random, chores, func(c *chore) bool { return c.suits(k) })[0], f)
			}
		}
	}
	for _, k := range siteKinds {
		for _, f := range k.plainFaults() {
			if plain := (siteCase{noChore, theOwner, f}); !slices.Contains(cases[k], plain) {
				cases[k] = append(cases[k], plain)
			}
		}
	}
	return cases
}

func (c *chore) suits(k *siteKind) bool {
	switch c {
	case restartSwitch:
		return !k.inCloud
	case restartFirewall: // it would empty the tables
		return !k.hasLargeTables
	}
	return k.hasFile() || !c.editsFile
}

func shuffledWhere[T any](random *rand.Rand, all []T, keep func(T) bool) (out []T) {
	for _, i := range random.Perm(len(all)) {
		if keep(all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}

func countCases(all []siteCase, matches func(siteCase) bool) (count int) {
	for _, c := range all {
		if matches(c) {
			count++
		}
	}
	return count
}

func TestEveryDrawOfSitesCoversTheTable(t *testing.T) {
	for seed := range uint64(20) {
		cases := drawCases(seed)
		var all []siteCase
		for _, k := range siteKinds {
			all = append(all, cases[k]...)
			for _, f := range slices.Concat(siteFaults, k.plainFaults()) {
				if countCases(cases[k], func(c siteCase) bool { return c.fault == f && c.chore.suits(k) }) == 0 {
					t.Errorf("seed %d: %s never meets %s", seed, k.name, f.name)
				}
			}
		}
		for _, work := range chores {
			for _, f := range []*siteFault{deadService, powerLoss} {
				if countCases(all, func(c siteCase) bool { return c.fault == f && c.chore == work }) == 0 {
					t.Errorf("seed %d: %q never meets %s", seed, work.name, f.name)
				}
			}
		}
	}
}
