// Package keepalived finds a keepalived that runs beside raftvip or will do so, and says what that means for
// this node.
package keepalived

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// program matches the file names of keepalived. The snap has one for each kernel, such as keepalived-519.
// hapee-vrrp is the VRRP module of HAProxy Enterprise.
var program = regexp.MustCompile(`^(keepalived(-\d+)?|hapee-vrrp)$`)

// defaultFiles returns the files that a program may read without -f, the likeliest first. A build has
// its prefix compiled in, and falls back to /etc.
func defaultFiles(exe string) []string {
	const file = "/etc/keepalived/keepalived.conf"
	switch dir := filepath.Dir(exe); {
	case filepath.Base(exe) == "hapee-vrrp":
		return []string{"/etc/hapee-extras/hapee-vrrp.cfg"}
	case dir == "/usr/sbin", dir == "/sbin", dir == "/usr/bin":
		return []string{file}
	case filepath.IsAbs(dir) && !strings.HasPrefix(dir, "/snap/"):
		return slices.Compact([]string{filepath.Join(filepath.Dir(dir), file), file})
	}
	return []string{"/usr/local" + file, file}
}

// A Process is a running keepalived.
type Process struct {
	// PIDs are those of the parent and its children, in no order.
	PIDs []int
	Name string
	Argv []string
	// Unit is its systemd service, or "".
	Unit string
	// File is its configuration file, and ConfigID the value of -i.
	File, ConfigID string
	// PIDFile is the value of -p.
	PIDFile string
	// Umask is the value of -u.
	Umask string
	// OtherFiles are further files that exist and that it may have read in place of File.
	OtherFiles []string
	// Root is where the files of its container are seen, or "" if it has this machine's.
	Root string
	// KeepsAddresses means that it leaves its addresses behind when it stops (-V).
	KeepsAddresses bool
	// SNMP means that its options enable the SNMP agent (-x).
	SNMP bool
	// VRRP and LVS say which parts its options allow.
	VRRP, LVS bool
}

// Find lists root's keepalived daemons in this network namespace, each once.
func Find() []Process { return find("/proc", true) }

// FindUnprivileged lists those of the other users. Any user can give a process that name, so the result is only good for a message.
func FindUnprivileged() []Process { return find("/proc", false) }

// find skips whatever it cannot read, because processes end at any time.
func find(proc string, ofRoot bool) (found []Process) {
	// Each network namespace has its own net/dev. Unlike ns/net, it needs no right to trace.
	here, _ := os.Stat(filepath.Join(proc, "self/net/dev"))
	ownRoot := rootOf(filepath.Join(proc, "self"))
	for _, e := range systemctl.Processes(proc) {
		// process_name changes comm, but not the command line. Any user can give a process such a name,
		// and must not be able to stop raftvip that way.
		argv, _ := e.CmdLine()
		if len(argv) == 0 {
			continue
		}
		name := filepath.Base(argv[0])
		if !program.MatchString(name) {
			name, _ = e.Comm()
		}
		if !program.MatchString(name) {
			continue
		}
		if status, err := e.NewStatus(); err != nil || (status.UIDs[0] == 0) != ofRoot {
			continue
		}
		dir := filepath.Join(proc, strconv.Itoa(e.PID))
		if there, err := os.Stat(filepath.Join(dir, "net/dev")); err != nil || !os.SameFile(here, there) {
			continue
		}
		// raftvip accepts keepalived's options, and may have been started under its name.
		if sameFile(filepath.Join(proc, "self/exe"), filepath.Join(dir, "exe")) {
			continue
		}
		p, ok := parse(name, argv)
		p.PIDs, p.Unit = []int{e.PID}, systemctl.ServiceOf(e)
		contained := rootOf(dir) != ownRoot
		if i := slices.IndexFunc(found, func(o Process) bool {
			return slices.Equal(o.Argv, argv) && o.Unit == p.Unit && (o.Root != "") == contained
		}); i >= 0 {
			found[i].PIDs = append(found[i].PIDs, e.PID)
		} else if ok {
			if contained {
				p.Root = filepath.Join(dir, "root")
			}
			exe, _ := e.Executable() // it needs the right to trace
			p.findFile(filepath.Join(filepath.Dir(cmp.Or(exe, argv[0])), name), p.Root)
			found = append(found, p)
		}
	}
	return found
}

// findFile sets the files of a process that has no -f. It looks for them below root.
func (p *Process) findFile(exe, root string) {
	if p.File != "" {
		return
	}
	all := defaultFiles(exe)
	there := slices.DeleteFunc(slices.Clone(all), func(file string) bool {
		_, err := os.Stat(filepath.Join(root, file))
		return errors.Is(err, fs.ErrNotExist)
	})
	if len(there) == 0 {
		there = all[len(all)-1:]
	}
	p.File, p.OtherFiles = there[0], there[1:]
}

// rootOf returns the device and the directory that are mounted at / for the process in dir.
// procfs refuses the whole table if one mount has a blank in its options.
func rootOf(dir string) (root string) {
	mountinfo, _ := os.ReadFile(filepath.Join(dir, "mountinfo"))
	for line := range strings.Lines(string(mountinfo)) {
		if f := strings.Fields(line); len(f) > 4 && f[4] == "/" {
			root = f[2] + " " + f[3]
		}
	}
	return root
}

// parse reads a command line. ok is false if it does not start a daemon.
func parse(name string, argv []string) (p Process, ok bool) {
	flags := pflag.NewFlagSet(name, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	file, id := flags.StringP("use-file", "f", "", ""), flags.StringP("config-id", "i", "", "")
	vrrp, lvs := flags.BoolP("vrrp", "P", false, ""), flags.BoolP("check", "C", false, "")
	test, keeps := flags.BoolP("config-test", "t", false, ""), flags.BoolP("dont-release-vrrp", "V", false, "")
	pidFile, snmp := flags.StringP("pid", "p", "", ""), flags.BoolP("snmp", "x", false, "")
	umask := flags.StringP("umask", "u", "", "")
	for _, short := range strings.Split("rcbsSA", "") { // a value may be attached to these
		flags.StringP(short, short, "", "")
	}
	for _, short := range strings.Split("nlDdRIXGBeam", "") { // these may be grouped with -f
		flags.CountP(short, short, "")
	}
	args := slices.DeleteFunc(slices.Clone(argv[1:]), func(a string) bool { return strings.HasPrefix(a, "-g") })
	ok = flags.Parse(args) == nil && !*test && argv[0] != ""
	return Process{
		Name: name, Argv: argv, File: *file, ConfigID: *id, PIDFile: *pidFile, Umask: *umask, KeepsAddresses: *keeps, SNMP: *snmp,
		VRRP: *vrrp || !*lvs, LVS: *lvs || !*vrrp,
	}, ok
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
