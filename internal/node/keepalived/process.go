// Package keepalived finds a keepalived that runs beside raftvip, and says what that means for
// this node.
package keepalived

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// defaultFiles has the configuration file of each program. hapee-vrrp is the VRRP module of
// HAProxy Enterprise.
var defaultFiles = map[string]string{
	"keepalived": "/etc/keepalived/keepalived.conf",
	"hapee-vrrp": "/etc/hapee-extras/hapee-vrrp.cfg",
}

// A Process is a running keepalived.
type Process struct {
	PID  int
	Name string
	Argv []string
	// Unit is its systemd service, or "".
	Unit string
	// File is its configuration file, and ConfigID the value of -i.
	File, ConfigID string
	// VRRP and LVS say which parts its options allow.
	VRRP, LVS bool
}

// Find lists root's keepalived daemons in this network namespace, each once.
func Find() []Process { return find("/proc") }

// find skips whatever it cannot read, because processes end at any time.
func find(proc string) (found []Process) {
	entries, _ := os.ReadDir(proc)
	// Each network namespace has its own net/dev. Unlike ns/net, it needs no right to trace.
	here, _ := os.Stat(filepath.Join(proc, "self/net/dev"))
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		read := func(name string) string {
			b, _ := os.ReadFile(filepath.Join(proc, e.Name(), name))
			return strings.TrimRight(string(b), "\x00\n")
		}
		// Any user can give a process this name, and must not be able to stop raftvip that way.
		name := read("comm")
		if defaultFiles[name] == "" || !strings.Contains(read("status"), "\nUid:\t0\t") {
			continue
		}
		if there, err := os.Stat(filepath.Join(proc, e.Name(), "net/dev")); err != nil || !os.SameFile(here, there) {
			continue
		}
		// raftvip accepts keepalived's options, and may have been started under its name.
		if sameFile(filepath.Join(proc, "self/exe"), filepath.Join(proc, e.Name(), "exe")) {
			continue
		}
		p, ok := parse(name, strings.Split(read("cmdline"), "\x00"))
		p.PID, p.Unit = pid, unitOf(read("cgroup"))
		if ok && !slices.ContainsFunc(found, func(parent Process) bool { return slices.Equal(parent.Argv, p.Argv) }) {
			found = append(found, p)
		}
	}
	return found
}

// parse reads a command line. ok is false if it does not start a daemon.
func parse(name string, argv []string) (p Process, ok bool) {
	flags := pflag.NewFlagSet(name, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	file, id := flags.StringP("use-file", "f", "", ""), flags.StringP("config-id", "i", "", "")
	vrrp, lvs := flags.BoolP("vrrp", "P", false, ""), flags.BoolP("check", "C", false, "")
	test := flags.BoolP("config-test", "t", false, "")
	for _, short := range strings.Split("prcbsuSA", "") { // a value may be attached to these
		flags.StringP(short, short, "", "")
	}
	for _, short := range strings.Split("nlDdRVIXxGBeam", "") { // these may be grouped with -f
		flags.CountP(short, short, "")
	}
	args := slices.DeleteFunc(slices.Clone(argv[1:]), func(a string) bool { return strings.HasPrefix(a, "-g") })
	ok = flags.Parse(args) == nil && !*test && argv[0] != ""
	return Process{
		Name: name, Argv: argv, File: cmp.Or(*file, defaultFiles[name]), ConfigID: *id,
		VRRP: *vrrp || !*lvs, LVS: *lvs || !*vrrp,
	}, ok
}

// unitOf returns the service in the content of /proc/PID/cgroup, or "".
func unitOf(cgroup string) string {
	for line := range strings.SplitSeq(cgroup, "\n") {
		if strings.HasSuffix(line, ".service") {
			return filepath.Base(line)
		}
	}
	return ""
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
