package migrate

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// chooseOwnership sets "ownership separate" where keepalived has or wants the instances on different
// machines. The first machine decides, and the others follow its digest.
func (m *Migration) chooseOwnership() error {
	here, elsewhere, err := m.locate()
	if err != nil {
		return err
	}
	apart, wanted := m.file.Apart()
	split := len(here) > 0 && len(elsewhere) > 0
	needsSeveralOwners := split && apart.ByChecks
	r := m.file.Raft
	setInFile := r.OwnershipPos.Line > 0
	switch {
	case setInFile && r.Ownership == config.Together && needsSeveralOwners:
		err := fmt.Errorf("%s: ownership together: %s and %s have different checks, and the machines share the addresses now, so one owner may not serve all",
			r.OwnershipPos, apart.First.Name, apart.Second.Name)
		return api.WithHint(err, "nothing was changed; write ownership separate there, on both machines")
	case setInFile:
		return nil
	case m.invited.digest != "":
		m.separate = !m.invited.matches(m.file)
	default:
		m.separate = wanted || split
	}
	if !m.separate {
		return nil
	}
	// A file can have too many groups. Priorities only express a preference, so one owner will do for them.
	if err := m.load(m.conf()); err == nil || needsSeveralOwners {
		return err
	}
	m.separate = false
	return nil
}

// locate divides the instances that have addresses into those that this machine serves, and the rest.
func (m *Migration) locate() (here, elsewhere []*config.Instance, err error) {
	present, err := m.Host.Addresses()
	for _, in := range m.file.Instances {
		if slices.ContainsFunc(in.Addresses, func(a config.Address) bool { return slices.Contains(present, a.Prefix.Addr()) }) {
			here = append(here, in)
		} else if len(in.Addresses) > 0 {
			elsewhere = append(elsewhere, in)
		}
	}
	return here, elsewhere, err
}

// vacated returns an error while this machine serves an instance that should leave it.
func (m *Migration) vacated(stays func(*config.Instance) bool) error {
	here, _, err := m.locate()
	if leaving := slices.DeleteFunc(here, stays); len(leaving) > 0 {
		return fmt.Errorf("%s is still on this machine", leaving[0].Addresses[0].Prefix.Addr())
	}
	return err
}
