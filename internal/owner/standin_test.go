package owner

import (
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

func TestHistoryEndsWithTheOwnerThatStayed(t *testing.T) {
	history := []state.Move{{Group: "g", To: "a"}, {Group: "g", To: "b"}, {Group: "g", Loss: true}, {Group: "other", To: "a"}}
	if m := outlasted(history, "g", "a"); m == nil || m.From != "b" || m.To != "a" {
		t.Errorf("a has stayed: %+v", m)
	}
	if m := outlasted(history, "g", "b"); m != nil {
		t.Errorf("b has the last entry already: %+v", m)
	}
}
