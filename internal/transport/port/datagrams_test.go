package port

import (
	"fmt"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/port/internal/datagram"
)

// A beat names groups by their IDs, which grow with the log and not with the operator's names.
func TestAllGroupsFitOneDatagram(t *testing.T) {
	const seq, term, index = 1 << 40, 2_000_000, 999_999_999
	m := beat.Batch{Seq: seq, Groups: []beat.GroupTerm{{Group: state.DefaultGroup, Term: term}}}
	for i := range state.MaxGroups {
		m.Groups = append(m.Groups, beat.GroupTerm{Group: fmt.Sprintf("g%d.%d", index, i+1), Term: term})
	}
	request := beat.AppendBatch(nil, m)
	reply, err := new(beat.Replier).Reply(request, func(beat.GroupTerm) beat.Result { return beat.Result{Term: term, LastLog: index} })
	testutil.Must(t, err)
	if max(len(request), len(reply)) > datagram.MaxMessage {
		t.Errorf("the beat has %d bytes and its reply %d; a datagram holds %d", len(request), len(reply), datagram.MaxMessage)
	}
}
