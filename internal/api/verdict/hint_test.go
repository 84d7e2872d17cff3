package verdict

import "testing"

func TestCommandIsSetApartWithItsCondition(t *testing.T) {
	for _, want := range []Hint{
		{Words: "free space on that disk"},
		{Lead: "on lb-2, run: ", Command: "systemctl enable --now haproxy"},
		{Lead: "when its maintenance is over, run: ", Command: "raftvip undrain lb2"},
		{Words: "start lb3; ", Lead: "if that machine is lost, run: ", Command: "raftvip token create --replace lb3"},
		{Words: "lb2 does not answer; ", Lead: "to start its daemon, run on lb2.example.com: ", Command: "systemctl enable --now raftvip"},
		{Lead: "if a hook starts it, leave it stopped; otherwise, on lb2, run: ", Command: "systemctl enable --now nginx"},
		{Lead: "on lb2, correct its file; then run: ", Command: "systemctl restart haproxy"},
		{Lead: "on lb2, end any debugger, and run: ", Command: "systemctl thaw nginx; systemctl kill --signal CONT nginx"},
		{Words: "look at its load; ", Lead: "only --check moves the addresses for this, see: ", Command: "raftvip set --help"},

		// Words follow the command.
		{Words: "to print the line, run: raftvip migrate; if no machine runs keepalived any more, add --finish"},
		{Words: "run on lb1: raftvip doctor; start it again later"},
		{Words: "name a register: raftvip tiebreak set ssh://USER@HOST/DIR (docs/pair.md)"},

		// The command can interrupt clients.
		{Words: "see: raftvip doctor; if clients get no answer, run on lb1: systemctl stop raftvip"},
		{Words: "to run its hooks again, run there: systemctl restart raftvip"},
		{Words: "start lb2; only if it is lost permanently, run: raftvip recover"},
		{Words: "only if lb2 is off for good, run: raftvip node remove lb2 --force"},
		{Words: "if the removal is intended, run on lb1: raftvip reload --force"},
		{Words: "or accept two owners in a split: raftvip tiebreak set lan gateway none"},
	} {
		fix := want.Words + want.Lead + want.Command
		if got := HintOf(fix); got != want {
			t.Errorf("HintOf(%q) = %+q, want %+q", fix, got, want)
		}
	}
}
