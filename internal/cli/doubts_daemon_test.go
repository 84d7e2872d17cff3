package cli_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// startWebPair builds a pair that tracks haproxy on port 80. n1 is the owner. prepare runs before the port opens.
func (o operator) startWebPair(prepare func(n1, n2 *dt.Machine)) (n1, n2 *dt.Machine) {
	all := o.Start(dt.File(150), dt.File(100))
	o.AwaitHealthy(all...)
	prepare(all[0], all[1])
	for _, m := range all {
		m.Units.Set("haproxy", true)
		m.Units.Listen("haproxy", 80)
	}
	o.run(all[0], "service track haproxy")
	return all[0], all[1]
}

// awaitWarning waits until status and doctor warn on all nodes. That must neither wake anybody nor move an address.
func (o operator) awaitWarning(text string) {
	o.t.Helper()
	before := o.Takeovers()
	for _, m := range o.running() {
		o.repeat(m, "status", 0, "healthy: ", "warning: "+text)
		o.run(m, "status --check")
		o.run(m, "doctor", text)
	}
	if o.Takeovers() != before {
		o.t.Error("a warning has moved the address")
	}
}

// quietAfter lets time pass, and then wants no problem on any node.
func (o operator) quietAfter(d time.Duration) {
	o.t.Helper()
	time.Sleep(d)
	for _, m := range o.running() {
		if st := m.Status(); len(st.Problems) > 0 {
			o.t.Fatalf("%v warns: %q", m, st.Warnings)
		}
	}
}

func dropAll(netip.AddrPort) bool { return false }

func onlyVirtual(to netip.AddrPort) bool { return to.Addr() == dt.VIP }

func TestPortThatOnlyOneNodeOpensIsAWarning(t *testing.T) {
	operate(t, func(o operator) {
		n1, _ := o.startWebPair(func(_, n2 *dt.Machine) { n2.Units.Filter(dropAll) })
		o.awaitWarning("port 80 answers on n1, but has never answered on n2")
		o.must(containsAll(try(n1, "drill").stderr, "warning: port 80"))
		o.run(n1, "transfer n2")
		time.Sleep(5 * time.Second) // the knocks begin anew after a move
		o.awaitWarning("port 80 answers on n1, but has never answered on the owner n2")
		o.paste(n1, try(n1, "status").stdout, "service accept-closed")
		o.quietAfter(10 * time.Second)
	})
}

func TestDrillClearsAFirewallThatOpensOnlyTheVirtualAddress(t *testing.T) {
	operate(t, func(o operator) {
		n1, _ := o.startWebPair(func(_, n2 *dt.Machine) { n2.Units.Filter(onlyVirtual) })
		o.awaitWarning("port 80")
		if r := try(n1, "drill"); r.code != 0 || strings.Contains(r.stderr, "warning") {
			o.t.Errorf("drill: %+v", r)
		}
		o.quietAfter(10 * time.Second)
	})
}

func TestFirewallsThatAllOpenOnlyTheVirtualAddressAreNoWarning(t *testing.T) {
	operate(t, func(o operator) {
		o.startWebPair(func(n1, n2 *dt.Machine) {
			n1.Units.Filter(onlyVirtual)
			n2.Units.Filter(onlyVirtual)
		})
		for range 20 {
			o.quietAfter(2 * time.Second)
		}
	})
}

func TestServiceOnTheNodesOwnAddressIsAFindingOfDoctorAlone(t *testing.T) {
	operate(t, func(o operator) {
		const text = "haproxy on n1 listens on 192.0.2.1:80, but not on a virtual address"
		n1, n2 := o.startWebPair(func(n1, _ *dt.Machine) { n1.Units.Bind("haproxy", n1.IP) })
		o.quietAfter(40 * time.Second)
		for _, m := range o.running() {
			o.run(m, "doctor", text, "if clients use this port")
			o.run(m, "doctor --json", text, `"service-misbound"`)
		}
		n1.ForwardsPorts.Store(true)
		o.lacks(o.run(n2, "doctor"), text)
		n1.ForwardsPorts.Store(false)
		o.run(n1, "set --knock off")
		time.Sleep(5 * time.Second)
		o.lacks(o.run(n2, "doctor"), text)
	})
}

func TestNodeThatIsSlowToExamineIsNotSilent(t *testing.T) {
	operate(t, func(o operator) {
		o.startWebPair(func(n1, _ *dt.Machine) { n1.SlowTables.Store(true) })
		o.quietAfter(10 * time.Second)
		for _, m := range o.running() {
			out := o.run(m, "doctor --json", "responds, but has not examined itself", "n1 was not examined")
			o.lacks(out, `"silent"`, "did not respond")
		}
	})
}

func TestMissingDefaultRouteIsAWarning(t *testing.T) {
	operate(t, func(o operator) {
		_, n2 := o.startWebPair(func(n1, _ *dt.Machine) { n1.NoDefaultRoute.Store(true) })
		o.awaitWarning("n1 has no IPv4 default route, although n2 has one")
		n2.NoDefaultRoute.Store(true) // a network without a router
		o.quietAfter(10 * time.Second)
	})
}

func TestLostHeartbeatsAreAWarning(t *testing.T) {
	operate(t, func(o operator) {
		n1, _ := o.startWebPair(func(_, _ *dt.Machine) {})
		out, _ := n1.Directions()
		heal := o.Net.SetWeather(dt.Weather{Lost: 30}, out...)
		o.awaitWarning("the network between n1 and n2 loses about")
		heal()
		o.Net.Delay(out[0], 30*time.Millisecond) // late heartbeats are repeated too, but are not lost
		o.quietAfter(30 * time.Second)
	})
}

func TestOnlyDoctorSaysThatNothingIsTracked(t *testing.T) {
	const text = "nothing is tracked"
	for _, cure := range testutil.Sample("service track haproxy", "set --check http://127.0.0.1/", "set --require http://127.0.0.1/") {
		operate(t, func(o operator) {
			all := o.Start(dt.File(150), dt.File(100))
			o.AwaitHealthy(all...)
			o.quietAfter(time.Second)
			o.run(all[1], "doctor", text)
			all[0].Units.Set("haproxy", true)
			o.run(all[0], cure)
			if out := try(all[0], "doctor").stdout; strings.Contains(out, text) {
				o.t.Errorf("after %s:\n%s", cure, out)
			}
		})
	}
}
