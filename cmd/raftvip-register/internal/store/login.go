package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/register"
)

// A login has what an ssh connection needs. It is read for each connection, so that corrected files
// take effect without a reload.
type login struct {
	address  string
	config   ssh.ClientConfig
	keyFiles []string
	// files changes when a key or a pinned host key does.
	files string
	// hostKey is the key that the server has presented, or nil.
	hostKey ssh.PublicKey
}

func readLogin(at register.Location, local register.Local) (*login, error) {
	port := cmp.Or((&url.URL{Host: at.Name}).Port(), "22")
	l := &login{address: net.JoinHostPort(at.Host(), port), config: ssh.ClientConfig{User: at.User}}
	if err := l.readKeys(chooseFiles(local.Key, register.DefaultKey, inHome("id_ed25519", "id_ecdsa", "id_rsa"))); err != nil {
		return nil, fmt.Errorf("%w; create a key with: ssh-keygen -t ed25519 -N '' -f %s", err, cmp.Or(local.Key, register.DefaultKey))
	}
	files := chooseFiles(local.KnownHosts, register.DefaultKnownHosts, append(inHome("known_hosts"), "/etc/ssh/ssh_known_hosts"))
	pinned, err := knownhosts.NewDB(files...)
	if err != nil {
		return nil, fmt.Errorf("read the known host keys: %w", err)
	}
	// The server must present a key of a type that is pinned, whichever it prefers.
	if l.config.HostKeyAlgorithms = pinned.HostKeyAlgorithms(l.address); len(l.config.HostKeyAlgorithms) == 0 {
		return nil, fmt.Errorf("the host key of %s is not known; add it, and compare it with the server's: ssh-keyscan -p %s %s >>%s",
			at.Name, port, at.Host(), cmp.Or(local.KnownHosts, register.DefaultKnownHosts))
	}
	for _, key := range pinned.HostKeys(l.address) {
		l.files += string(key.Marshal())
	}
	l.config.HostKeyCallback = func(host string, remote net.Addr, key ssh.PublicKey) error {
		l.hostKey = key
		if err := pinned.HostKeyCallback()(host, remote, key); err != nil {
			return fmt.Errorf("host key %s is refused (%w); if the server was reinstalled, replace its line in %s", ssh.FingerprintSHA256(key), err, strings.Join(files, " or "))
		}
		return nil
	}
	return l, nil
}

// readKeys uses each file that has a usable key. It fails if none has.
func (l *login) readKeys(files []string) error {
	var keys []ssh.Signer
	problem := errors.New("there is no ssh key")
	for _, file := range files {
		if key, err := readKey(file); err != nil {
			problem = err
		} else {
			keys, l.keyFiles = append(keys, key), append(l.keyFiles, file)
			l.files += string(key.PublicKey().Marshal())
		}
	}
	if len(keys) == 0 {
		return problem
	}
	l.config.Auth = []ssh.AuthMethod{ssh.PublicKeys(keys...)}
	return nil
}

func readKey(file string) (ssh.Signer, error) {
	pem, err := driver.ReadPrivate(file)
	if err != nil {
		return nil, err
	}
	key, err := ssh.ParsePrivateKey(pem)
	if err != nil {
		return nil, fmt.Errorf("read the private key %s: %w", file, err)
	}
	return key, nil
}

// explain adds the next step to the error of a handshake.
func (l *login) explain(err error) error {
	if strings.Contains(err.Error(), "unable to authenticate") { // the library has no type for it
		return fmt.Errorf("%s refuses the node's key; add %s.pub to the authorized_keys of %s there", l.address, l.keyFiles[0], l.config.User)
	}
	return fmt.Errorf("log in to %s: %w", l.address, err)
}

// chooseFiles returns the configured file, else raftvip's own if it exists, else those of OpenSSH's
// that exist.
func chooseFiles(configured, own string, openSSH []string) []string {
	missing := func(file string) bool {
		_, err := os.Lstat(file)
		return errors.Is(err, fs.ErrNotExist)
	}
	if configured != "" || !missing(own) {
		return []string{cmp.Or(configured, own)}
	}
	return slices.DeleteFunc(openSSH, missing)
}

// inHome returns paths in ~/.ssh. systemd does not set HOME for the service.
func inHome(names ...string) (paths []string) {
	if u, err := user.Current(); err == nil {
		for _, name := range names {
			paths = append(paths, filepath.Join(u.HomeDir, ".ssh", name))
		}
	}
	return paths
}
