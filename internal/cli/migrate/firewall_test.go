package migrate

import (
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil"
)

func (h *fakeHost) NATConflicts(*config.Config, string) ([]doctor.Problem, error) { return h.nat, nil }

func TestOnlyACertainNATConflictStopsTheMigration(t *testing.T) {
	onBackup(t, "two rules", instance, func(t *testing.T, h *fakeHost) {
		h.nat = []doctor.Problem{{Seen: "rule 1", Do: "cure 1"}, {Seen: "rule 2", Do: "cure 2", Serious: true}}
		wantError(t, h.run(Options{}), "NAT rule", "nothing was changed")
		wantText(t, h.talk.String(), "rule 1", "cure 1", "rule 2", "cure 2")
		h.wantSteps()
		h.wantFiles()
		h.nat = h.nat[:1]
		testutil.Must(t, h.run(Options{}))
	})
}

func (h *fakeHost) ClosedPorts(*config.Config, string) ([]doctor.Filter, error) { return h.closed, nil }

func TestClosedPortStopsTheMigrationBeforeAnyChange(t *testing.T) {
	onBackup(t, "ufw", instance, func(t *testing.T, h *fakeHost) {
		h.closed = []doctor.Filter{{Packet: "TCP port 7355", Certain: true, Fix: "ufw allow 7355"}}
		wantError(t, h.run(Options{}), "nothing was changed", "hint: ufw allow 7355")
		h.wantSteps()
		h.wantFiles()
		h.closed[0].Certain = false
		testutil.Must(t, h.run(Options{}))
		wantText(t, h.talk.String(), "may be dropped")
	})
}
