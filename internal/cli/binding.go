package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/raftvip/raftvip/internal/machine"
)

// warnOfBinding tells the operator of a new node if a new hardware address would keep it from starting.
func warnOfBinding(w io.Writer, dataDir string) {
	facts := machine.Read()
	if facts.Directory = machine.DirectoryID(dataDir); facts.NeedsHardware() {
		fmt.Fprintf(w, "note: this node is bound to the MAC address %s, because nothing else tells the machine from a clone\n"+
			"hint: keep that address fixed; after a change, run: raftvip node move-here\n", strings.Join(facts.Hardware, " or "))
	}
}
