package netlab

import (
	"fmt"
	"os"
	"path/filepath"
)

// StartKeepalived runs the installed keepalived in the host, in the foreground,
// logging to its output, with pid files of its own: the stock ones would clash
// with other hosts of the lab. keepalived is a parent and a VRRP child; use
// SignalTree to freeze or kill both.
func (l *Lab) StartKeepalived(h *Host, config string) (*Proc, error) {
	return l.startKeepalived(h, config, Cmd{})
}

// StartTrackingKeepalived is StartKeepalived for a file with vrrp_track_process. Linux reports process events only
// in its initial namespaces, so this keepalived subscribes there and then enters the host. It sees the processes of all hosts.
func (l *Lab) StartTrackingKeepalived(h *Host, config string) (*Proc, error) {
	l.onClose(func() { _ = os.RemoveAll(filepath.Join("/run/keepalived", h.nsName)) }) // a killed keepalived leaves it
	return l.startKeepalived(h, config, Cmd{Args: []string{"--namespace", h.nsName}, enters: true})
}

// startKeepalived takes the Args of c as further flags.
func (l *Lab) startKeepalived(h *Host, config string, c Cmd) (*Proc, error) {
	if err := l.WriteKeepalived(h, config); err != nil {
		return nil, err
	}
	base := l.keepalived(h)
	// keepalived takes a killed VRRP process that init has not reaped yet for one that runs.
	if err := os.RemoveAll(base + ".vrrp.pid"); err != nil {
		return nil, err
	}
	c.Args = append([]string{
		"keepalived", "--dont-fork", "--log-console", "--log-detail", "--vrrp",
		"--no-syslog", // without a syslog daemon, each line would wait for the system console
		"--use-file", base + ".conf",
		"--pid", base + ".pid",
		"--vrrp_pid", base + ".vrrp.pid",
		"--checkers_pid", base + ".checkers.pid",
	}, c.Args...)
	return h.Start(c)
}

// WriteKeepalived replaces the configuration of the keepalived that was started in
// the host; SIGHUP has it read.
func (l *Lab) WriteKeepalived(h *Host, config string) error {
	if err := os.WriteFile(l.keepalived(h)+".conf", []byte(config), 0o600); err != nil {
		return fmt.Errorf("write keepalived configuration of %s: %w", h.name, err)
	}
	return nil
}

// keepalived is what the names of the files of the host's keepalived begin with.
func (l *Lab) keepalived(h *Host) string { return filepath.Join(l.dir, h.name+"-keepalived") }
