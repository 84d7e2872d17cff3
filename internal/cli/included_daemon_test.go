package cli_test

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const keepalivedsFile = "/etc/keepalived/keepalived.conf"

// migrated gives a machine the two files of a migration.
func migrated(m *dt.Machine, file string) {
	m.WriteFile(keepalivedsFile, file)
	m.WriteConfig("#\n# replaces: {}\ninclude " + keepalivedsFile + "\n")
}

func TestMessagesNameTheIncludedFileThatHasTheLine(t *testing.T) {
	operate(t, func(o operator) {
		all := o.Start(twoAddresses, twoAddresses)
		for _, m := range all {
			migrated(m, twoAddresses)
			o.run(m, "reload")
		}
		all[1].WriteFile(keepalivedsFile, oneAddress)
		o.must(containsAll(try(all[1], "doctor").stdout, keepalivedsFile+" has been changed"))
		r := try(all[1], "reload")
		o.must(containsAll(r.stdout+r.stderr, "which "+keepalivedsFile+" on n1 still has", "take it back in "+keepalivedsFile+" on n2"))
	})
}

func TestLackOnAMigratedSiteKeepsTheFilesInTheirPlaces(t *testing.T) {
	operate(t, func(o operator) {
		hooked := dt.File(100, "notify_master /bin/true")
		all := o.Start(hooked, raftBlock())
		migrated(all[0], hooked)
		o.run(all[0], "reload")
		fixes := func(text string) func(api.Status) bool {
			return func(st api.Status) bool {
				return len(st.Problems) > 0 && strings.Contains(st.Problems[0].Fix.String(), text)
			}
		}
		o.awaitStatus(fixes(`"raftvip token create" lists on n1 to the same paths on n2`), all...)
		migrated(all[1], raftBlock())
		o.run(all[1], "reload")
		o.awaitStatus(fixes("copy "+keepalivedsFile+" of n1 over keepalived's file on n2"), all...)
	})
}
