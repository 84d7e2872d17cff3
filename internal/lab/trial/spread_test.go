package trial

import "testing"

func TestBestNodeOutranksATunedKeepalived(t *testing.T) {
	tuned := Keepalived{Tuned: true}
	for node := range 2 {
		_, best := spreadRole(tuned.Priority(node), true)
		if _, other := spreadRole(tuned.Priority(1-node), false); other >= best {
			t.Errorf("node %d is the best with priority %d, but its peer has %d", node, best, other)
		}
	}
}
