package doctor

import (
	"os"
	"strings"
	"testing"

	"github.com/google/nftables"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRuleIsSavedOnlyInAFileThatHasItsChain(t *testing.T) {
	base := &ruleChain{Chain: &nftables.Chain{Name: "input", Table: &nftables.Table{Name: "filter", Family: nftables.TableFamilyINet}}}
	const table = "table inet filter {\n\tchain input{\n}\n}\n"
	s := savedRules{root: t.TempDir()}
	testutil.Must(t, os.Mkdir(s.root+"/etc", 0o755))
	testutil.Must(t, os.WriteFile(s.root+"/etc/main.nft", []byte(table), 0o644))
	for text, saves := range map[string]bool{
		table:                   true,
		`include "/etc/*.nft"`:  true,
		`#include "/etc/*.nft"`: false,
		"table inet filter {\n# chain input {\n}":                   false,
		"table inet filter {\n}\ntable ip filter { chain input {}}": false,
	} {
		testutil.Must(t, os.WriteFile(s.root+rulesetFiles[0], []byte(text), 0o644))
		if fix := s.insertNft(base, "th dport 7355"); strings.Contains(fix, "tee -a") != saves {
			t.Errorf("%q: %s", text, fix)
		}
	}
}

func TestFirewalldZoneIsThatOfTheDroppingChain(t *testing.T) {
	for chain, want := range map[string]string{"filter_IN_my_lan": "my_lan", "filter_IN_dmz_deny": "dmz", "filter_INPUT": "", "filter_IN_policy_x": ""} {
		got := firewalldZone("table inet firewalld, chain "+chain+", rule 9", "eth0")
		if byInterface := strings.Contains(got, "interface=eth0"); got != want && !(byInterface && want == "") {
			t.Errorf("%s: %s", chain, got)
		}
	}
}
