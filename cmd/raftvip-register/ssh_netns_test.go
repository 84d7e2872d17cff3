package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

func (s site) sshd() (*netlab.SSHD, register.Local) {
	d, err := s.StartSSHD(s.t.Context(), s.server)
	testutil.Must(s.t, err)
	return d, register.Local{Key: d.Key, KnownHosts: d.KnownHosts}
}

func TestRegisterOverSSH(t *testing.T) {
	s := newSite(t, netlab.Interop)
	d, local := s.sshd()
	sameByIPv6 := fmt.Sprintf("ssh://root@[%s]/~/register", s.server.Addr6(netlab.Front))
	a, b := s.client(0, d.Location, local), s.client(1, sameByIPv6, local)
	registertest.Conformance(t, a, b, 20)
	sweeps(t, a, b)
	testutil.Eventually(t, "the drafts to be removed", func() bool {
		drafts, err := filepath.Glob(d.Dir + "/*/*.tmp")
		return err == nil && len(drafts) == 0
	})
}

func TestSSHReplacesADeadConnection(t *testing.T) {
	s := newSite(t, netlab.Interop)
	d, local := s.sshd()
	c := s.client(0, d.Location, local)
	testutil.Eventually(t, "a login before any request", func() bool { return strings.Contains(d.Output(), "Accepted publickey") })
	registertest.WantCreate(t, c, "first", "lb1", true)

	s.forget("22")
	registertest.WantCreate(t, c, "after-silence", "lb1", true)

	testutil.Must(t, d.SignalTree(syscall.SIGKILL))
	<-d.Done()
	s.sshd()
	registertest.WantCreate(t, c, "after-restart", "lb1", true)
	registertest.WantValue(t, c, "first", "lb1")
}

func TestSSHErrorsNameTheFix(t *testing.T) {
	s := newSite(t, netlab.Interop)
	d, _ := s.sshd()
	other, err := s.StartSSHD(t.Context(), s.Nodes()[1])
	testutil.Must(t, err)
	otherPublic, err := os.ReadFile(other.Key + ".pub")
	testutil.Must(t, cmp.Or(err, os.Chmod(d.Key+".pub", 0o644)))
	for want, local := range map[string]register.Local{
		"ssh-keyscan -p 22 " + s.address:     {Key: d.Key, KnownHosts: other.KnownHosts},
		"if the server was reinstalled":      {Key: d.Key, KnownHosts: private(t, s.address+" "+string(otherPublic))},
		"pub to the authorized_keys of root": {Key: other.Key, KnownHosts: d.KnownHosts},
		"ssh-keygen -t ecdsa":                {Key: d.Key + "-missing", KnownHosts: d.KnownHosts},
		"it must have mode 0600":             {Key: d.Key + ".pub", KnownHosts: d.KnownHosts},
	} {
		registertest.WantError(t, s.client(0, d.Location, local), want)
	}
	if strings.Contains(d.Output(), "Accepted") {
		t.Error("a client has logged in")
	}
}

func TestSSHBacksOffAfterARefusedKey(t *testing.T) {
	s := newSite(t, netlab.Interop)
	d, local := s.sshd()
	testutil.Must(t, os.Rename(d.Key+".pub", d.Key+".away")) // the key is missing, as in a home directory that is not mounted yet
	c := s.client(0, d.Location, local)
	for range 5 {
		registertest.WantError(t, c, "refuses the node's key")
	}
	testutil.Must(t, os.Rename(d.Key+".away", d.Key+".pub"))
	if _, err := c.Create(wait.Urgently(t.Context()), "claim", "lb1"); err != nil {
		t.Errorf("a claim has to wait: %v", err)
	}
	testutil.Eventually(t, "the login in the log", func() bool { return strings.Contains(d.Output(), "Accepted") })
	if n := strings.Count(d.Output(), "authenticating user"); n > 1 {
		t.Errorf("%d logins have failed:\n%s", n, d.Output())
	}
}

func TestSSHReconnectsWithoutTheResolver(t *testing.T) {
	s := newSite(t, netlab.Interop)
	d, local := s.sshd()
	pinned, err := os.ReadFile(d.KnownHosts)
	testutil.Must(t, err)
	local.KnownHosts = private(t, "store.test,"+string(pinned))
	c, loseResolver := s.resolving(strings.Replace(d.Location, s.address, "store.test", 1), local)
	registertest.WantCreate(t, c, "before", "lb1", true)
	<-loseResolver()
	s.forget("22")
	registertest.WantCreate(t, c, "after", "lb1", true)
}

// createWithDefaults stands in for the daemon: it creates a cell without any local setting.
func createWithDefaults(location, cell string) error {
	at, err := register.Parse(location)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	c, ran := register.New(at, register.Local{}, nil), make(chan error)
	go func() { ran <- c.Run(ctx) }()
	_, err = c.Create(ctx, cell, "lb1")
	stop()
	return cmp.Or(err, <-ran)
}

func TestDefaultsInTheSandbox(t *testing.T) {
	s := newSite(t, netlab.Deploy)
	d, local := s.sshd()
	m, err := s.Nodes()[0].Boot(t.Context(), "lb1", nil)
	testutil.Must(t, err)
	run := func(line string) {
		t.Helper()
		if _, err := m.Must(t.Context(), line); err != nil {
			journal, _ := m.Journal(t.Context(), "raftvip")
			t.Fatalf("%s failed: %v\njournal:\n%s", line, err, journal)
		}
	}
	create := func(location, cell string) {
		t.Helper()
		testutil.Must(t, m.WriteFile("/etc/default/raftvip", fmt.Sprintf("%s=1\nARGS=%s %s\n", envDriver, location, cell), 0o644))
		run("systemctl start raftvip")
	}
	run("for d in /root/.ssh /etc/raftvip /mnt/share; do mkdir -p $d && mount -t tmpfs tmpfs $d; done")
	testutil.Must(t, cmp.Or(
		m.Install(self(t), "/usr/sbin/raftvip-register", 0o755),
		m.Install(d.Key, "/root/.ssh/id_ed25519", 0o600),
		m.Install(d.KnownHosts, "/root/.ssh/known_hosts", 0o600),
		m.Install("../../deploy/raftvip.service", "/etc/systemd/system/raftvip.service", 0o644),
		m.WriteFile("/etc/systemd/system/raftvip.service.d/once.conf",
			"[Service]\nType=oneshot\nRestart=no\nExecStopPost=\nExecStart=\nExecStart=/usr/sbin/raftvip-register $ARGS\n", 0o644)))
	run("systemctl daemon-reload")
	create(d.Location, "root")
	run("mv /root/.ssh/id_ed25519 " + register.DefaultKey + " && mv /root/.ssh/known_hosts " + register.DefaultKnownHosts)
	create(d.Location, "own")
	create("file:///mnt/share", "file")

	peer := s.client(1, d.Location, local)
	registertest.WantValue(t, peer, "root", "lb1")
	registertest.WantValue(t, peer, "own", "lb1")
	run("grep -x lb1 /mnt/share/raftvip-cells/file.cell")
}
