package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const firstInit = "raftvip init --vip 192.0.2.10/24 --now"

// hinted runs a line until it names a cause, and returns the command at the end of the next hint.
func (f *fleet) hinted(m *netlab.Machine, line, cause string) (command string) {
	f.t.Helper()
	pattern := regexp.MustCompile(regexp.QuoteMeta(cause) + `(?s:.*?)(?:run|as root|outage with): (.*)`)
	f.eventually(m.Name+"# "+line, func() error {
		out := f.run(m, line+" 2>&1 || true")
		found := pattern.FindStringSubmatch(out)
		if found == nil {
			return fmt.Errorf("no hint for %q in:\n%s", cause, out)
		}
		f.t.Logf("%s# %s\n%s", m.Name, line, out)
		command = found[1]
		return nil
	})
	return command
}

func (f *fleet) awaitHealthyPair() {
	f.t.Helper()
	for _, m := range f.machines {
		f.prints(m, "raftvip status --check", "RAFTVIP OK")
	}
}

// joinLine returns the line that a member prints for a new node.
func (f *fleet) joinLine(member *netlab.Machine) string {
	return joinCommand.FindString(f.run(member, "raftvip token create")) + " --now"
}

func (f *fleet) wantNoWordOfVRRP(m *netlab.Machine) {
	f.t.Helper()
	if out := f.run(m, "raftvip doctor"); strings.Contains(out, "protocol 112") || strings.Contains(out, "224.0.0.18") {
		f.t.Errorf("doctor warns about VRRP:\n%s", out)
	}
}

// closeWithNftables saves and loads a firewall that refuses all new traffic but ICMP.
const closeWithNftables = `echo 'flush ruleset
table inet filter {
	chain input { type filter hook input priority 0; ct state established,related accept; iif lo accept; ip protocol icmp accept; reject; }
}' >/etc/nftables.conf && systemctl enable --now nftables`

// TestFirstHourHintsEndHealthy makes a new user's mistakes, and pastes each hint.
func TestFirstHourHintsEndHealthy(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	const asUser = "setpriv --reuid 65534 --regid 65534 --clear-groups "
	for _, line := range []string{"raftvip check-config", "raftvip config show", "raftvip migrate", "raftvip doctor"} {
		f.prints(lb1, asUser+line, "hint: run as root: sudo "+line)
	}
	f.run(lb1, strings.TrimPrefix(f.hinted(lb1, asUser+firstInit, "permission denied"), "sudo "))
	f.waitOwner(documentedVIP, lb1)
	f.prints(lb2, firstInit, `join it: run there "raftvip token create"`)

	f.run(lb2, closeWithNftables)
	join := f.joinLine(lb1)
	open := f.hinted(lb2, join, "lb1 cannot connect to lb2")
	f.run(lb1, "! raftvip node list | grep lb2")
	f.run(lb2, open+" && systemctl restart nftables && "+join)
	f.awaitHealthyPair()
	f.wantNoWordOfVRRP(lb1)

	reset := f.hinted(lb1, firstInit, `"raftvip status"`)
	f.run(lb1, "raftvip drain lb2")
	f.prints(lb1, reset+" --yes; echo code $?", "code 9")
	f.run(lb1, "raftvip undrain lb2 && ! ls /var/lib/raftvip/reset-*")
	f.awaitHealthyPair()
	f.unnoticed("the reset of the owner", documentedVIP, func() { t.Log(f.run(lb1, "echo yes | "+reset+" 2>&1")) })
	f.run(lb1, "! systemctl is-enabled raftvip && ! systemctl is-active raftvip && test -s /var/lib/raftvip/reset-*/state.backup")
	f.prints(lb2, reset+" --yes", "192.0.2.10 would go silent")
	f.run(lb1, f.joinLine(lb2))
	f.awaitHealthyPair()
}
