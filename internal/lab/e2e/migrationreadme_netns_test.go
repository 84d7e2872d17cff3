//go:build nightly

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestMigrationCaseOfTheREADME(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	f.startKeepalived(documentedVIP)
	readme := string(get[[]byte](t)(os.ReadFile(filepath.Join(repository, "README.md"))))
	commands := strings.Join(migrateLine.FindAllString(readme, -1), "")
	f.unnoticed("the migration", documentedVIP, func() {
		if ran := follow(f.ctx, t, map[string]*netlab.Machine{lb1.Name: lb1, lb2.Name: lb2}, commands); ran != 2 {
			t.Errorf("the README has %d commands for a migration, want 2", ran)
		}
	})
	f.awaitHealthyPair()
	f.run(lb1, "! raftvip status | grep -v '^why ' | grep VRRP") // that line tells of the migration
}
