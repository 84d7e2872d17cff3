package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/datafiles"
)

// noteDataDir tells the operator of a new node what could surprise later: other programs' files in its
// data directory, and a binding that a new hardware address would break.
func noteDataDir(w io.Writer, dataDir string) {
	if _, foreign, err := datafiles.List(dataDir); err == nil && len(foreign) > 0 {
		fmt.Fprintf(w, "note: %s also has files of other programs, such as %s\n"+
			"hint: where a message says to clear the data directory, use raftvip reset, which leaves them\n", dataDir, foreign[0])
	}
	facts := machine.Read()
	if facts.Directory = machine.DirectoryID(dataDir); facts.NeedsHardware() {
		fmt.Fprintf(w, "note: this node is bound to the MAC address %s, because nothing else tells the machine from a clone\n"+
			"hint: keep that address fixed; after a change, run: raftvip node move-here\n", strings.Join(facts.Hardware, " or "))
	}
}
