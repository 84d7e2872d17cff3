package announce

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// Two blocks of one provider fill the same interface. Another group or another announcer does not.
func TestPreflightNamesTheGroupsOtherAddresses(t *testing.T) {
	rows := []struct{ group, announcer, want string }{
		{"g", "cloud a private_ip", "[]"},
		{"h", "cloud a private_ip", "[]"},
		{"g", "exec /driver", "[]"},
		{"g", "cloud b private_ip", "[10.0.0.1]"},
		{"g", "cloud a private_ip", "[10.0.0.1 10.0.0.4]"},
	}
	text := "cloud a {\ndriver aws\n}\ncloud b {\ndriver aws\nfencing strict\n}\n"
	var instances []Instance
	for i, row := range rows {
		text += fmt.Sprintf("vrrp_instance V%d {\nvirtual_router_id %[1]d\nvirtual_ipaddress {\n10.0.0.%[1]d/24\n}\nannounce %s\n}\n", i+1, row.announcer)
		instances = append(instances, Instance{Name: fmt.Sprint("V", i+1), Group: row.group, Addresses: []Address{{Prefix: netip.MustParsePrefix(fmt.Sprintf("10.0.0.%d/24", i+1))}}})
	}
	file, diags := config.LoadBytes("x", []byte(text), config.Options{HostName: "lb1"})
	if file == nil {
		t.Fatal(diags)
	}
	units := unitsOf(file, instances)
	for i, row := range rows {
		var got []netip.Addr
		for _, a := range New(Config{}).request(&task{unit: units[i]}, message.Preflight).Beside {
			got = append(got, a.Address)
		}
		if fmt.Sprint(got) != row.want {
			t.Errorf("%s: %v, want %s", units[i].instance, got, row.want)
		}
	}
}

// A move that cannot be confirmed is neither delivered nor failing, however long that lasts.
func TestUnconfirmedMoveIsNeitherDoneNorFailed(t *testing.T) {
	owner := task{kind: kind{verify: time.Minute, timeout: time.Second}, schedule: schedule{}.update(0, ownership{1, time.Hour}, false)}
	throttled := message.Answer{Error: &message.Error{Class: message.Throttled}}
	for i, a := range []message.Answer{{OK: true, Pending: true}, throttled, throttled, {OK: true, Here: true}} {
		var verb message.Verb
		owner.schedule, verb = owner.schedule.due(owner.schedule.at)
		owner.answered(owner.schedule.at, verb, a, 0, testutil.Logger(t, "lb1"))
		if owner.report.Here != a.Here || owner.obstacle() != "" || owner.schedule.next != message.Observe {
			t.Errorf("answer %d: here %t, obstacle %q, next %s", i, owner.report.Here, owner.obstacle(), owner.schedule.next)
		}
	}
}

// announce test and the history wait for the time of a move, also of one that only a read has confirmed.
func TestMoveEndsAfterAConflict(t *testing.T) {
	owner := task{kind: kind{verify: time.Minute}, schedule: schedule{}.update(time.Minute, ownership{1, time.Hour}, false)}
	for _, a := range []message.Answer{{Error: &message.Error{Class: message.Conflict}}, {OK: true, Here: true}} {
		var verb message.Verb
		owner.schedule, verb = owner.schedule.due(owner.schedule.at)
		owner.answered(owner.schedule.at, verb, a, 0, testutil.Logger(t, "lb1"))
	}
	if owner.report.Ensured.IsZero() || owner.report.Took != firstPause.Seconds() {
		t.Errorf("moved at %v, in %v s", owner.report.Ensured, owner.report.Took)
	}
}

func TestOwnerKeepsPreflightWarning(t *testing.T) {
	a := New(Config{Log: testutil.Logger(t, "lb1")})
	owner := &task{kind: kind{verify: time.Minute, ready: time.Minute}, schedule: schedule{}.update(0, ownership{1, time.Hour}, false)}
	for i, step := range []struct {
		verb          message.Verb
		warning, want string
	}{
		{message.Preflight, "role", "role"}, {message.Observe, "", "role"},
		{message.Observe, "router", "router"}, {message.Preflight, "", "router"}, {message.Observe, "", ""},
	} {
		a.applyAnswer(owner, owner.schedule.round, step.verb, message.Answer{OK: true, Warning: step.warning}, 0)
		if owner.report.Warning != step.want {
			t.Errorf("step %d: %q, want %q", i, owner.report.Warning, step.want)
		}
	}
}
