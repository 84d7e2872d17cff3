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
