package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
)

// ties are the dependencies of systemd units that a migration would cut, by keepalived's property.
var ties = []struct{ property, effect string }{
	{"RequiredBy", "%[1]s requires %[2]s, so it stops with it and does not start at boot"},
	{"BoundBy", "%[1]s is bound to %[2]s, so it stops with it and does not start at boot"},
	{"ConsistsOf", "%[1]s is part of %[2]s, so it stops with it"},
	{"BindsTo", followed},
	{"PartOf", followed},
	{"Requires", followed},
}

const followed = "%[2]s stops with %[1]s, and raftvip will not; after the migration, run: raftvip service track %[1]s"

// checkTies warns of each service that is tied to keepalived, and refuses to go on without --force.
func (m *Migration) checkTies(ctx context.Context) error {
	var tied []string
	for _, tie := range ties {
		units, err := m.property(ctx, m.old.Unit, tie.property)
		if err != nil {
			return err
		}
		for _, unit := range strings.Fields(units) {
			if !strings.HasSuffix(unit, ".service") { // every service requires a slice and a target
				continue
			}
			fmt.Fprintf(m.Progress, "warning: "+tie.effect+"\n", unit, m.old.Unit)
			if starts := tie.property == "Requires" || tie.property == "BindsTo"; starts {
				if err := m.tellIfNotEnabled(ctx, unit); err != nil {
					return err
				}
			}
			tied = append(tied, unit)
			active, err := m.property(ctx, unit, "ActiveState")
			if err != nil {
				return err
			}
			if tie.effect != followed && active == "active" && !slices.Contains(m.old.Dependents, unit) {
				m.old.Dependents = append(m.old.Dependents, unit)
			}
		}
	}
	if len(tied) == 0 || m.Force || m.DryRun {
		return nil
	}
	slices.Sort(tied)
	return state.Refuse(state.CodeSilences, fmt.Sprintf("remove those dependencies (see: systemctl cat %s %s), or repeat with --force", m.old.Unit, tied[0]),
		"%s is tied to %s; nothing was changed", m.old.Unit, strings.Join(slices.Compact(tied), ", "))
}

// tellIfNotEnabled warns of a service that may start at boot only because keepalived needs it.
func (m *Migration) tellIfNotEnabled(ctx context.Context, unit string) error {
	fileState, err := m.property(ctx, unit, "UnitFileState")
	if err != nil || fileState == "enabled" {
		return err
	}
	enable := "enable"
	if fileState == "static" { // without an [Install] section, enable does nothing
		enable = "add-wants multi-user.target"
	}
	m.tell(notice{
		fmt.Sprintf("%s starts %s at boot, and raftvip will not", m.old.Unit, unit),
		fmt.Sprintf("to enable that service, run: systemctl %s %s", enable, unit),
	})
	return nil
}
