package verdict

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestClosedPortIsAnOutageUnlessTheKnockerIsInDoubt(t *testing.T) {
	for name, tt := range map[string]struct {
		owner            string
		partly, lanFails bool
		other            api.PortState
		want             *Kind
	}{
		"owner":                 {owner: "lb1", want: ownerPortClosed},
		"another port answers":  {owner: "lb1", other: api.PortOpen, want: portClosed},
		"another is unverified": {owner: "lb1", other: api.PortUnverified, want: ownerPortClosed},
		"standby":               {owner: "lb2", want: portClosed},
		"answers a third node":  {owner: "lb1", partly: true, want: portClosed},
		"the LAN has a fault":   {owner: "lb1", lanFails: true, want: portClosed},
	} {
		j := judge{Status: &api.Status{Tiebreak: &api.Tiebreak{Mode: "lan", Ready: !tt.lanFails}}}
		j.judgePort(api.Group{Owner: tt.owner}, api.GroupNode{Name: "lb1", Ports: []api.Port{{State: tt.other}}}, api.Port{Number: 80, State: api.PortClosed, Partly: tt.partly})
		if !tt.want.In(j.list) {
			t.Errorf("%s: %+v, want %s", name, j.list, tt.want.code)
		}
	}
}

func TestRestartingServiceGetsNoHint(t *testing.T) {
	j := judge{Status: &api.Status{}}
	j.judgeService(api.Group{}, "lb1", api.Service{Name: "haproxy", State: api.ServiceDown, Cause: api.ServiceRestarted})
	if len(j.list) != 1 || j.list[0].Fix.String() != "" {
		t.Errorf("the problems are %+v", j.list)
	}
}

func TestFailedServiceLeadsToItsJournal(t *testing.T) {
	j := judge{Status: &api.Status{}}
	j.judgeService(api.Group{}, "lb1", api.Service{Name: "haproxy", State: api.ServiceDown, Cause: api.ServiceCrashed})
	if p := j.list[0]; !strings.Contains(p.Text, "failed to start") || !strings.Contains(p.Fix.String(), "journalctl -n 30 -u haproxy") {
		t.Errorf("the problem is %v", p)
	}
}
