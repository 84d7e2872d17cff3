package netlab

import (
	"strings"
	"testing"
)

// TestMachineHasItsOwnServicesFilesAndNetwork: a machine has a service manager, files and a network of its own.
func TestMachineHasItsOwnServicesFilesAndNetwork(t *testing.T) {
	Require(t, Deploy)
	lab := ForTest(t, Options{Nodes: 1})
	m, err := lab.Node(0).Boot(t.Context(), "box", map[string]string{"10.99.0.12": "other"})
	if err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"hostname":                       "box",
		"getent hosts other":             "10.99.0.12",
		"ip -4 -o address show dev eth0": "10.99.0.11/24",
		"cat /proc/1/comm":               "systemd",
		"systemctl show -P ActiveState systemd-journald": "active",
		"echo 1 >/proc/sys/kernel/sysrq || echo refused": "refused",
	} {
		if got, err := m.Must(t.Context(), line); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
	if err := m.WriteFile("/etc/raftvip/there", "x", 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Must(t.Context(), "test -e /etc/raftvip/there"); err != nil {
		t.Error(err)
	}
	if err := m.PowerOff(); err != nil {
		t.Fatal(err)
	}
}
