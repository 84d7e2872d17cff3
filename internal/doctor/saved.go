package doctor

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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

// savedRules finds the files from which a machine loads its firewall at boot. They are below root, which is "" for this machine.
type savedRules struct{ root string }

const unsaved = "add this rule to whatever loads the firewall at boot; then, in a root shell, run: "

// insertNft says how to accept some packets first in a base chain, now and at every boot.
func (s savedRules) insertNft(base *ruleChain, match string) string {
	rule := fmt.Sprintf("insert rule %s %s %s %s accept", familyName(base.Table.Family), base.Table.Name, base.Name, match)
	for _, file := range rulesetFiles {
		// A rule for an unknown chain would keep the whole file from loading.
		if declares(s.withIncludes(file), base) {
			return fmt.Sprintf(`in a root shell, run: printf '\n%s\n' | tee -a %s | nft -f -`, rule, s.root+file)
		}
	}
	return unsaved + "nft '" + rule + "'"
}

// withIncludes returns the text of a ruleset file and of the files that it includes directly. It skips what it cannot read.
func (s savedRules) withIncludes(file string) string {
	text, _ := os.ReadFile(s.root + file)
	for _, include := range regexp.MustCompile(`(?m)^include\s+"(/.*)"`).FindAllStringSubmatch(string(text), -1) {
		files, _ := filepath.Glob(s.root + include[1])
		for _, file := range files {
			more, _ := os.ReadFile(file)
			text = append(append(text, '\n'), more...)
		}
	}
	return string(text)
}

// declares reports whether a ruleset has a chain in the block of its table.
func declares(text string, c *ruleChain) bool {
	text = regexp.MustCompile(`#.*`).ReplaceAllString(text, "")
	text = " " + strings.Join(strings.Fields(strings.ReplaceAll(text, "{", " { ")), " ")
	return slices.ContainsFunc(strings.Split(text, " table "), func(block string) bool {
		return strings.HasPrefix(block, familyName(c.Table.Family)+" "+c.Table.Name+" {") && strings.Contains(block, " chain "+c.Name+" {")
	})
}

// insertIptables is insertNft for TCP and UDP in a chain of iptables. It never saves the live rules: one that
// another program has added may need an ipset, without which the whole file fails to load.
func (s savedRules) insertIptables(base *ruleChain, match string) string {
	tool, debianFile := "iptables", "/etc/iptables/rules.v4"
	if familyName(base.Table.Family) == "ip6" {
		tool, debianFile = "ip6tables", "/etc/iptables/rules.v6"
	}
	rule := fmt.Sprintf("-I %s -p $p %s -j ACCEPT", base.Name, match)
	insert := fmt.Sprintf("for p in tcp udp; do %s -t %s %s", tool, base.Table.Name, rule)
	for _, file := range []string{debianFile, "/etc/sysconfig/" + tool} {
		if text, err := os.ReadFile(s.root + file); err == nil && strings.Contains("\n"+string(text), "\n*"+base.Table.Name+"\n") {
			return fmt.Sprintf(`in a root shell, run: %s && sed -i --follow-symlinks "/^[*]%s/,/^COMMIT/s/^COMMIT/%s\n&/" %s; done`, insert, base.Table.Name, rule, s.root+file)
		}
	}
	return unsaved + insert + "; done"
}
