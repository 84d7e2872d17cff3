package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A listener gathers what a daemon tells of its state: calls of its hooks with their words,
// lines of its FIFO, and subjects of its mails.
type listener struct {
	dir  string
	stop chan struct{}
	ends sync.WaitGroup

	mu    sync.Mutex
	heard []string
	calls int // of the file that the hooks write, those that are in heard
}

// mailPort is where a listener takes mails, on the loopback of its host.
const mailPort = 2525

func listen(t *testing.T, h *netlab.Host, dir string) *listener {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	l := &listener{dir: dir, stop: make(chan struct{})}
	script := fmt.Sprintf("#!/bin/sh\nenv | grep ^RAFTVIP_ > %s/env\necho \"call $*\" >> %s/calls\n", dir, dir)
	testutil.WriteFile(t, filepath.Join(dir, "told"), script, 0o700)
	var ln net.Listener
	must(t, h.Do(func() (err error) {
		ln, err = net.Listen("tcp4", fmt.Sprintf("127.0.0.1:%d", mailPort))
		return err
	}))
	l.ends.Go(func() { l.takeMails(ln) })
	l.ends.Go(l.readFIFO)
	t.Cleanup(func() {
		close(l.stop)
		ln.Close()
		l.ends.Wait()
	})
	return l
}

func (l *listener) hear(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard = append(l.heard, fmt.Sprintf(format, args...))
}

// takeMails is a small SMTP server.
func (l *listener) takeMails(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		l.ends.Go(func() {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
			fmt.Fprint(conn, "220 test\r\n")
			data := false
			for s := bufio.NewScanner(conn); s.Scan(); {
				switch line := s.Text(); {
				case data && line == ".":
					data = false
					fmt.Fprint(conn, "250 taken\r\n")
				case data:
					if subject, ok := strings.CutPrefix(line, "Subject: "); ok {
						l.hear("mail %s", subject)
					}
				case line == "DATA":
					data = true
					fmt.Fprint(conn, "354 go\r\n")
				case line == "QUIT":
					fmt.Fprint(conn, "221 bye\r\n")
					return
				default:
					fmt.Fprint(conn, "250 fine\r\n")
				}
			}
		})
	}
}

// readFIFO reads the FIFO, also when it is made anew: keepalived does so on a reload.
func (l *listener) readFIFO() {
	path, fd, rest := filepath.Join(l.dir, "fifo"), -1, ""
	var of uint64
	defer func() { _ = unix.Close(fd) }()
	drain := func() {
		buf := make([]byte, 4096)
		for fd >= 0 {
			n, err := unix.Read(fd, buf)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if n <= 0 {
				return
			}
			lines := strings.Split(rest+string(buf[:n]), "\n")
			for _, line := range lines[:len(lines)-1] {
				// Whether the old master's last advertisement crosses the new one's first is chance.
				if !strings.Contains(line, " MASTER_RX_LOWER_PRI ") {
					l.hear("fifo %s", line)
				}
			}
			rest = lines[len(lines)-1]
		}
	}
	for {
		drain()
		if st, err := os.Stat(path); err == nil && st.Sys().(*syscall.Stat_t).Ino != of {
			drain()
			_ = unix.Close(fd)
			fd, _ = unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0) // -1: next time
			of = st.Sys().(*syscall.Stat_t).Ino
		}
		select {
		case <-l.stop:
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// all is what has been heard since the last time, in no order.
func (l *listener) all(t *testing.T) []string {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	b, err := os.ReadFile(filepath.Join(l.dir, "calls"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	calls := strings.Split(string(b), "\n")
	calls = calls[:len(calls)-1]
	l.heard = append(l.heard, calls[l.calls:]...)
	l.calls = len(calls)
	return slices.Sorted(slices.Values(l.heard))
}

// forget begins anew, and returns the lines of the FIFO until then, in their order.
func (l *listener) forget() (fifo []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.heard {
		if strings.HasPrefix(line, "fifo ") {
			fifo = append(fifo, line)
		}
	}
	l.heard = nil
	return fifo
}

// wait waits until exactly this has been heard since the last time, in any order: keepalived
// runs hooks at once. It returns the lines of the FIFO, in their order.
func (l *listener) wait(t *testing.T, what string, want ...string) (fifo []string) {
	t.Helper()
	slices.Sort(want)
	var got []string
	err := netlab.WaitFor(bounded(t, 60*time.Second), what, func() error {
		if got = l.all(t); !slices.Equal(got, want) {
			return errors.New("not yet")
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%s: got\n%s\nwant\n%s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return l.forget()
}

// until waits until all of this has been heard, and forgets what came with it.
func (l *listener) until(t *testing.T, what string, want ...string) {
	t.Helper()
	netlab.MustWait(t, 60*time.Second, what, func() error {
		got := l.all(t)
		for _, line := range want {
			if !slices.Contains(got, line) {
				return fmt.Errorf("%q is not in\n%s", line, strings.Join(got, "\n"))
			}
		}
		return nil
	})
	l.forget()
}

// telling are the lines of a file that have everything told about a subject.
func (l *listener) telling(name string) string {
	var b strings.Builder
	for _, state := range []string{"master", "backup", "fault", "stop"} {
		fmt.Fprintf(&b, "    notify_%s \"%s/told %s %s\"\n", state, l.dir, name, state)
	}
	fmt.Fprintf(&b, "    notify \"%s/told %s 'two words'\"\n", l.dir, name)
	return b.String()
}

// global are the settings for that.
func (l *listener) global(routerID string) string {
	return fmt.Sprintf(`global_defs {
    router_id %s
    script_user root
    notification_email {
        ops@example.com
    }
    notification_email_from %s@example.com
    smtp_server 127.0.0.1 %d
    smtp_connect_timeout 5
    smtp_alert
    vrrp_notify_fifo %s/fifo
    vrrp_notify_priority_changes
}
`, routerID, routerID, mailPort, l.dir)
}

// tells is what is told of a change of state, where hooks are written: a call of the state's
// own hook and one of notify, a line and a mail.
func tells(routerID, kind, name, state string, priority int, hooks bool) (lines []string) {
	if hooks {
		lines = append(lines, fmt.Sprintf("call %s %s", name, strings.ToLower(state)), fmt.Sprintf("call %s two words %s %s %s %d", name, kind, name, state, priority))
	}
	lines = append(lines, fmt.Sprintf("fifo %s \"%s\" %s %d", kind, name, state, priority))
	what := map[string]string{"INSTANCE": "Instance", "GROUP": "Group"}[kind]
	switch state {
	case "STOP":
	case "DELETED":
		lines = append(lines, fmt.Sprintf("mail [%s] VRRP %s %s - Deleted", routerID, what, name))
	default:
		lines = append(lines, fmt.Sprintf("mail [%s] VRRP %s %s - Entering %s state", routerID, what, name, state))
	}
	return lines
}
