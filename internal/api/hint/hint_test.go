package hint

import (
	"encoding/json"
	"testing"
)

func TestOnlyAHarmlessCommandIsSetApartWithItsCondition(t *testing.T) {
	for _, tt := range []struct {
		hint Hint
		want Box
	}{
		{Hint{}, Box{}},
		{Plain("free space, then run: df"), Box{Words: "free space, then run: df"}},
		{Run("on lb2, run", "systemctl start haproxy"), Box{Lead: "on lb2, run: ", Command: "systemctl start haproxy"}},
		{Say("start %s", "lb3").Run("if that fails, run", "raftvip doctor"), Box{"start lb3; ", "if that fails, run: ", "raftvip doctor"}},
		{Plain("mend it").Run("then run", "raftvip reload").Under("if a hook starts it, wait; otherwise,"),
			Box{Lead: "if a hook starts it, wait; otherwise, mend it; then run: ", Command: "raftvip reload"}},
		{Plain("start it").Under("if it is off,"), Box{Words: "if it is off, start it"}},
		{Plain("on NODE").Run("run on NODE", "ping NODE").Replace("NODE", "lb1"), Box{"on lb1; ", "run on lb1: ", "ping lb1"}},

		{Risk("only if lb2 is off, run", "raftvip recover"), Box{Words: "only if lb2 is off, run: raftvip recover"}},
		{Run("see", "raftvip doctor").Risk("if clients wait, run", "reboot"), Box{Words: "see: raftvip doctor; if clients wait, run: reboot"}},
		{Hint{Condition: "run", Command: "a command that nobody has judged"}, Box{Words: "run: a command that nobody has judged"}},
	} {
		if got := tt.hint.Box(); got != tt.want || tt.hint.String() != got.Words+got.Lead+got.Command {
			t.Errorf("%q has the box %+q, want %+q", tt.hint, got, tt.want)
		}
	}
}

func TestHintFromAnotherProcessIsPlainText(t *testing.T) {
	const text = "start lb2; then run: raftvip doctor"
	sent, err := json.Marshal(Plain("start lb2").Run("then run", "raftvip doctor"))
	if err != nil || string(sent) != `"`+text+`"` {
		t.Fatalf("the JSON is %s (%v)", sent, err)
	}
	var got Hint
	if err := json.Unmarshal(sent, &got); err != nil || got.Box() != (Box{Words: text}) {
		t.Errorf("the receiver shows %+q (%v)", got.Box(), err)
	}
}
