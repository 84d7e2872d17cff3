package netlab

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

//go:embed machine.sh
var machineScript string

// A Machine is a host that has been started with systemd as its process 1, for what depends
// on the service manager, on packages or on the files of a whole system. What it changes in
// its files is in memory, and gone with it.
type Machine struct {
	Host *Host
	// Name is its host name.
	Name string
	// Root is a directory with the files that it has at first; they stay as they are.
	Root string

	cgroup string
	init   *Proc
	pid    atomic.Int64 // of init; Path may be called during a boot
	disk   *os.File     // keeps its changed files while it is off; see keepDisk
}

// An Output is what a command in a machine did.
type Output struct {
	Code           int
	Stdout, Stderr string
}

// String gives everything, for failures.
func (o Output) String() string {
	return fmt.Sprintf("exit code %d\nstdout: %s\nstderr: %s", o.Code, o.Stdout, o.Stderr)
}

// Boot is BootFrom with the files of the machine that the lab runs on.
func (h *Host) Boot(ctx context.Context, name string, hosts map[string]string) (*Machine, error) {
	return h.BootFrom(ctx, "/", name, hosts)
}

// BootFrom starts a machine in the host, with the files of the directory root, and waits until
// systemd has started everything. hosts are the names that it knows, by address.
func (h *Host) BootFrom(ctx context.Context, root, name string, hosts map[string]string) (*Machine, error) {
	m := &Machine{Host: h, Name: name, Root: root}
	if err := m.start(); err != nil {
		return nil, fmt.Errorf("boot %s: %w", name, err)
	}
	err := WaitFor(ctx, name+" to boot", func() error {
		o, err := m.Run(ctx, "systemctl is-system-running")
		if err == nil && o.Code != 0 {
			time.Sleep(50 * time.Millisecond) // it is busy enough
			err = fmt.Errorf("%s %s", strings.TrimSpace(o.Stdout), o.Stderr)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, m.init.Tail(2000))
	}
	known := "127.0.0.1 localhost\n"
	for address, name := range hosts {
		known += address + " " + name + "\n"
	}
	return m, m.WriteFile("/etc/hosts", known, 0o644)
}

// start makes the control group and the files of the machine, and has process 1 enter them.
func (m *Machine) start() error {
	root, err := cgroup2()
	if err != nil {
		return err
	}
	l := m.Host.lab
	m.cgroup = filepath.Join(root, l.prefix+m.Host.name)
	for _, dir := range []string{m.cgroup, filepath.Join(m.cgroup, "operator")} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return fmt.Errorf("make control group: %w", err)
		}
	}
	dir := filepath.Join(l.dir, m.Host.name+"-machine")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	script := dir + ".sh"
	if err := os.WriteFile(script, []byte(machineScript), 0o600); err != nil {
		return err
	}
	if m.init, err = m.Host.Start(Cmd{Name: "systemd", Args: []string{"sh", script, m.cgroup, dir, m.Name, m.Root, m.diskPath()}, machine: true}); err == nil {
		m.pid.Store(int64(m.init.Pid()))
		l.onClose(func() { _ = m.PowerOff() })
	}
	return err
}

// Shell returns a command that runs one further argument, a line of shell, as root in the machine.
func (m *Machine) Shell() []string {
	// What an operator starts belongs to the machine: its services do not see it outside.
	enter := `echo 0 >"$0/operator/cgroup.procs" && exec nsenter --target "$1" --all --root --wd ` +
		`env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 sh -c "$2"`
	return []string{"sh", "-c", enter, m.cgroup, fmt.Sprint(m.init.Pid())}
}

// Run runs a line of shell as root, as typed by an operator. An exit code other than 0 is no
// error.
func (m *Machine) Run(ctx context.Context, line string) (Output, error) {
	var out, errOut bytes.Buffer
	argv := append(m.Shell(), line)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	o := Output{Code: -1, Stdout: out.String(), Stderr: errOut.String()}
	if cmd.ProcessState != nil {
		o.Code = cmd.ProcessState.ExitCode()
	}
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || o.Code < 0) {
		return o, fmt.Errorf("%s: %s: %w: %s", m.Name, line, err, o.Stderr)
	}
	return o, nil
}

// Must runs a line that has to succeed, and returns what it printed.
func (m *Machine) Must(ctx context.Context, line string) (string, error) {
	o, err := m.Run(ctx, line)
	if err == nil && o.Code != 0 {
		err = fmt.Errorf("%s: %s: %v", m.Name, line, o)
	}
	return o.Stdout, err
}

// Path is where a file of the machine is seen from outside.
func (m *Machine) Path(path string) string {
	return filepath.Join("/proc", fmt.Sprint(m.pid.Load()), "root", path)
}

// WriteFile writes a file of the machine, and makes the directories above.
func (m *Machine) WriteFile(path, content string, mode fs.FileMode) error {
	at := m.Path(path)
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return fmt.Errorf("write %s on %s: %w", path, m.Name, err)
	}
	if err := os.WriteFile(at, []byte(content), mode); err != nil {
		return fmt.Errorf("write %s on %s: %w", path, m.Name, err)
	}
	return os.Chmod(at, mode)
}

// Install copies a file from outside to the machine.
func (m *Machine) Install(from, to string, mode fs.FileMode) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return m.WriteFile(to, string(b), mode)
}

// Journal is what the machine's services have logged so far, of one unit or, with "", all.
func (m *Machine) Journal(ctx context.Context, unit string) (string, error) {
	if unit != "" {
		unit = "-u " + unit
	}
	return m.Must(ctx, "journalctl --no-pager -o short-monotonic "+unit)
}

// Pause stops the machine's processes and drops its frames for a time, as a hypervisor does for a
// snapshot. Its clocks go on. Pause ends by healing all faults of the lab.
func (m *Machine) Pause(d time.Duration) error {
	freeze := func(value string) error {
		return os.WriteFile(filepath.Join(m.cgroup, "cgroup.freeze"), []byte(value), 0)
	}
	// In the other order, its kernel would acknowledge requests that no process reads.
	err := errors.Join(m.Host.lab.Isolate(m.Host), freeze("1"))
	time.Sleep(d)
	return errors.Join(err, m.Host.lab.Heal(), freeze("0"))
}

// PowerOff ends the machine at once, as when its power fails. Its files are gone.
func (m *Machine) PowerOff() error {
	if err := m.init.Kill(); err != nil {
		return err
	}
	if _, err := m.init.Wait(10 * time.Second); errors.Is(err, ErrStillRunning) {
		return err
	}
	return removeGroups(m.cgroup)
}

// cgroup2 is where the second version of control groups is mounted.
func cgroup2() (string, error) {
	b, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 2 && f[2] == "cgroup2" {
			return f[1], nil
		}
	}
	return "", errors.New("no cgroup2 is mounted, which a machine with systemd needs")
}

// removeGroups removes a control group with all below it. Their processes may be about to
// end.
func removeGroups(dir string) (err error) {
	for range 200 {
		var below []string
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error { // what is gone is gone
			if err == nil && d.IsDir() {
				below = append(below, path)
			}
			return nil
		})
		err = nil
		for i := len(below) - 1; i >= 0; i-- {
			if rmErr := os.Remove(below[i]); rmErr != nil && !errors.Is(rmErr, fs.ErrNotExist) {
				err = rmErr
			}
		}
		if err == nil {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("remove control group: %w", err)
}

// sweepMachines removes the control groups of machines whose lab is dead.
func sweepMachines() error {
	root, err := cgroup2()
	if err != nil {
		return nil // nothing could have been left there
	}
	dirs, _ := filepath.Glob(filepath.Join(root, namePrefix+"*"))
	var errs []error
	for _, dir := range dirs {
		if orphan(filepath.Base(dir)) {
			errs = append(errs, removeGroups(dir))
		}
	}
	return errors.Join(errs...)
}
