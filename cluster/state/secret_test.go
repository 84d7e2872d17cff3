package state

import (
	"errors"
	"testing"
)

func TestRotationRefusals(t *testing.T) {
	settled := New()
	settled.ClusterID, settled.Level, settled.Secret.Fingerprint = "c", BaseLevel, "a"
	settled.Nodes["n1"], settled.Tokens["t"] = NodeRecord{ID: "n1", Name: "lb1"}, TokenRecord{ID: "t"}
	rotate := func(from, to string, nodes ...string) Command {
		return Command{Rotate: &RotateCommand{From: from, To: to, Nodes: nodes}}
	}
	rotating, err := settled.Apply(rotate("a", "b", "n1"), 1)
	if err != nil || len(rotating.Tokens) != 0 || len(settled.Tokens) != 1 {
		t.Fatalf("%+v, %v", rotating, err)
	}
	for _, tt := range []struct {
		name string
		in   *State
		c    Command
		want string
	}{
		{"a member lacks the secret", settled, rotate("a", "b"), CodeMoved},
		{"from an old state", settled, rotate("", "b", "n1"), CodeMoved},
		{"to nothing", settled, rotate("a", "", "n1"), CodeBadRequest},
		{"a second one", rotating, rotate("b", "c", "n1"), CodeNotReady},
		{"a join", rotating, Command{Join: &JoinCommand{Trusted: true}}, CodeNotReady},
		{"a token", rotating, Command{PutToken: &TokenRecord{}}, CodeNotReady},
		{"the end of an earlier one", rotating, Command{Retire: new("a")}, CodeMoved},
	} {
		_, err := tt.in.Apply(tt.c, 2)
		if r, ok := errors.AsType[*Refusal](err); !ok || r.Code != tt.want {
			t.Errorf("%s: %v, want %s", tt.name, err, tt.want)
		}
	}
}
