package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// faultyStatus is the status of lb1, with a problem for each check of doctor, and one for none.
func faultyStatus() api.Status {
	prefix := netip.MustParsePrefix("10.0.0.1/24")
	st := api.Status{
		Node: api.Self{Name: "lb1"}, Cluster: api.Cluster{Leader: "lb1", Voters: 3},
		Groups: []api.Group{{Why: "all are drained", Addresses: []api.Address{{Prefix: prefix}}}},
		Nodes: []api.Node{
			{Name: "lb1", Alive: true, Foreign: []api.ForeignCopy{{Prefix: prefix, Link: "eth0", Why: strings.Repeat("x", 1000)}}},
			{Name: "lb2", Alive: true, AddressClaims: []api.Claim{{Seen: "two machines"}}, Guard: "off"},
		},
		Findings: []identity.Finding{{Node: "lb3"}},
		Hooks:    []api.Hook{{Hook: "notify"}},
	}
	verdict.Judge(&st, time.Now(), nil)
	return st
}

func TestDoctorReportsEachProblemUnderItsCheck(t *testing.T) {
	for membersAsked, want := range map[bool][]string{
		true:  {"health warn", "owner fail"},
		false: {"health warn", "owner fail", "address fail", "address warn", "identity fail"},
	} {
		r := doctor.Report{Node: "lb1", Daemon: membersAsked}
		AddProblems(&r, faultyStatus())
		var got []string
		for _, f := range r.Findings {
			got = append(got, fmt.Sprint(f.Check, " ", f.Result))
		}
		if !slices.Equal(got, want) || r.Health != "outage: no node serves 10.0.0.1: all are drained" {
			t.Errorf("members asked: %v: %s, findings %q, want %q", membersAsked, r.Health, got, want)
		}
	}
}

func TestMemberReportsItsOwnProblemsToDoctor(t *testing.T) {
	var f doctor.Facts
	addOwnProblems(&f, faultyStatus())
	if len(f.Problems) != 1 || f.Problems[0].Interface != "eth0" || f.Problems[0].Serious || len(f.Identities) != 1 {
		t.Fatalf("problems %+v, identities %+v", f.Problems, f.Identities)
	}
	if f.Validate() == nil {
		t.Fatal("the long text is valid as it is")
	}
	f.Problems = printable(f.Problems)
	if err := f.Validate(); err != nil {
		t.Errorf("doctor would reject the report: %v", err)
	}
}
