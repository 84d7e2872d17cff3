package doctor

import (
	"bytes"
	"os"
)

// rulesetFiles are what nftables.service loads on Debian and on Red Hat's systems.
var rulesetFiles = []string{"/etc/nftables.conf", "/etc/sysconfig/nftables.conf"}

// savedGuards finds the guard's table in saved rulesets.
func savedGuards(files []string) (found []Problem) {
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && bytes.Contains(append([]byte("\n"), text...), []byte("\ntable netdev raftvip_")) {
			found = append(found, Problem{
				Seen: file + " has a copy of the guard's table: it silences the addresses while raftvip does not run, " +
					"and before Linux 6.16 the file fails to load if an interface is missing",
				Do: "sed -i '/^table netdev raftvip_/,/^}/d' " + file,
			})
		}
	}
	return found
}
