package server_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The tests of this package send operators' requests to real daemons.

var none struct{}

// mailVIP is the address of the second group of twoGroups.
var mailVIP = netip.MustParseAddr("192.0.2.101")

// withThree runs a test on three voters. The first is the owner, and the second is the next best.
func withThree(t *testing.T, test func(t *testing.T, w *dt.World, n1, n2, n3 *dt.Machine)) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(dt.File(150), dt.File(100), dt.File(50))
		w.AwaitOwner(dt.VIP, all[0])
		test(t, w, all[0], all[1], all[2])
	})
}

// twoGroups returns a file with the groups WEB and MAIL, each with its own owner.
func twoGroups(web, mail int) string {
	second := strings.NewReplacer("WEB", "MAIL", "id 51", "id 52", dt.VIP.String(), mailVIP.String()).Replace(dt.File(mail))
	return "raft {\n ownership separate\n}\n" + dt.File(web) + second
}

// refused requires that a request is refused with a code, and that the message or hint has a text.
func refused[In any](t *testing.T, m *dt.Machine, path string, in In, code, text string) {
	t.Helper()
	_, err := dt.Call[struct{}](m, path, in)
	if r, ok := errors.AsType[*state.Refusal](err); !ok || r.Code != code || !strings.Contains(r.Message+"; "+r.Hint, text) {
		t.Errorf("%s %+v on %s: got %#v, want code %q and %q", path, in, m, err, code, text)
	}
}

// answered requires that a request succeeds, and that its message has a text.
func answered[In any](t *testing.T, m *dt.Machine, path string, in In, text string) {
	t.Helper()
	if done := dt.Must[api.Done](m, path, in); !strings.Contains(done.Message, text) {
		t.Errorf("%s %+v on %s: got %q, want %q", path, in, m, done.Message, text)
	}
}

// awaitProblems waits until a node has exactly these problems, each written as CODE or CODE@NODE.
func awaitProblems(t *testing.T, w *dt.World, m *dt.Machine, want ...string) (st api.Status) {
	t.Helper()
	w.Await(dt.Patience, func() (err error) {
		if st, err = dt.Call[api.Status](m, api.PathStatus, none); err != nil {
			return err
		}
		if !slices.EqualFunc(st.Problems, want, func(p api.Problem, want string) bool { return want == p.Code || want == p.Code+"@"+p.Node }) {
			return fmt.Errorf("%s has the problems %q, want %q", m, st.Warnings, want)
		}
		return nil
	})
	return st
}

func memberNames(m *dt.Machine) string {
	var names []string
	for _, n := range m.Status().Nodes {
		names = append(names, n.Name)
	}
	return strings.Join(names, " ")
}

func lastMove(m *dt.Machine) api.Move {
	moves := dt.Must[[]api.Move](m, api.PathHistory, none)
	return moves[len(moves)-1]
}
