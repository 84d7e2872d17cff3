package netlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// An SSHD is an OpenSSH server in a host that offers SFTP, and the files with which to log in.
type SSHD struct {
	*Proc
	// Location is the URL of Dir, on the front network.
	Location, Dir string
	// Key and KnownHosts are the client's files.
	Key, KnownHosts string
}

const sshdConfig = `HostKey %[1]s/host_ecdsa
HostKey %[1]s/host_ed25519
AuthorizedKeysFile %[1]s/client_ed25519.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
DisableForwarding yes
Subsystem sftp internal-sftp
ForceCommand internal-sftp -d %[1]s
`

// StartSSHD runs the installed sshd on port 22 of the host, and waits until it listens. A later call
// for the same host keeps the keys and the files.
func (l *Lab) StartSSHD(ctx context.Context, h *Host) (*SSHD, error) {
	dir := filepath.Join(l.dir, h.name+"-sshd")
	s := &SSHD{Dir: dir + "/register", Key: dir + "/client_ed25519", KnownHosts: dir + "/known_hosts"}
	s.Location = fmt.Sprintf("ssh://root@%s%s", h.Addr4(Front), s.Dir)
	if _, err := os.Stat(dir); err != nil {
		if err := s.prepare(ctx, h, dir); err != nil {
			return nil, fmt.Errorf("prepare sshd of %s (make setup installs it): %w", h.name, err)
		}
	}
	// Sessions leave sshd's process group. The host's process namespace ends them with the lab.
	var err error
	if s.Proc, err = h.Start(Cmd{Args: []string{"/usr/sbin/sshd", "-D", "-e", "-f", dir + "/config"}, OwnPIDs: true}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return s, WaitFor(ctx, "sshd to listen", func() error {
		if !strings.Contains(s.Output(), "Server listening on 0.0.0.0") {
			return fmt.Errorf("its output is %q", s.Tail(500))
		}
		return nil
	})
}

func (s *SSHD) prepare(ctx context.Context, h *Host, dir string) error {
	// sshd needs its empty chroot directory, which its systemd unit would create.
	if err := errors.Join(os.MkdirAll("/run/sshd", 0o755), os.MkdirAll(s.Dir, 0o700)); err != nil {
		return err
	}
	for _, name := range []string{"host_ecdsa", "host_ed25519", "client_ed25519"} {
		_, kind, _ := strings.Cut(name, "_")
		if _, err := h.Exec(ctx, "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	// Only one of the two keys is pinned, as after a first login with ssh.
	public, err := os.ReadFile(dir + "/host_ed25519.pub")
	return errors.Join(err,
		os.WriteFile(s.KnownHosts, fmt.Appendf(nil, "%s,%s %s", h.Addr4(Front), h.Addr6(Front), public), 0o600),
		os.WriteFile(dir+"/config", fmt.Appendf(nil, sshdConfig, dir), 0o600))
}
