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
	"time"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

var (
	errUnknownHost = errors.New("the host key is not known")
	errRefused     = errors.New("refuses the node's key")
)

// A login has what an ssh connection needs. It is read for each connection, so that corrected files
// take effect without a reload.
type login struct {
	at      register.Location
	local   register.Local
	address string
	// ownKey and ownPins are the files that Prepare creates, or "" if the configuration names others.
	ownKey, ownPins string

	config   ssh.ClientConfig
	keyFiles []string
	// files changes when a key or a pinned host key does.
	files string
	// hostKey is the key that the server has presented, or nil.
	hostKey  ssh.PublicKey
	dropbear bool
}

func newLogin(at register.Location, local register.Local) *login {
	port := cmp.Or((&url.URL{Host: at.Name}).Port(), "22")
	l := &login{at: at, local: local, address: net.JoinHostPort(at.Host(), port), config: ssh.ClientConfig{User: at.User}}
	if local.Dir != "" && local.Key == "" {
		l.ownKey = filepath.Join(local.Dir, register.OwnKey)
	}
	if local.Dir != "" && local.KnownHosts == "" {
		l.ownPins = filepath.Join(local.Dir, register.OwnKnownHosts)
	}
	return l
}

// advise adds the next step to an error: the command that creates the file own, or else byHand.
func (l *login) advise(err error, own, byHand string, args ...any) error {
	if own != "" {
		return fmt.Errorf("%w; run on either node: raftvip tiebreak set %s", err, l.at)
	}
	return fmt.Errorf("%w; %s", err, fmt.Sprintf(byHand, args...))
}

func (l *login) readPins() error {
	files := chooseFiles(l.local.KnownHosts, l.ownPins, register.DefaultKnownHosts, append(inHome("known_hosts"), "/etc/ssh/ssh_known_hosts"))
	pinned, err := knownhosts.NewDB(files...)
	if err != nil {
		return fmt.Errorf("read the known host keys: %w", err)
	}
	// The server must present a key of a type that is pinned, whichever it prefers.
	l.config.HostKeyAlgorithms = pinned.HostKeyAlgorithms(l.address)
	if len(l.config.HostKeyAlgorithms) == 0 {
		host, port, _ := net.SplitHostPort(l.address)
		return l.advise(errUnknownHost, l.ownPins, "add it in a root shell, and compare it with the server's: ssh-keyscan -p %s %s >>%s",
			port, host, cmp.Or(l.local.KnownHosts, register.DefaultKnownHosts))
	}
	for _, key := range pinned.HostKeys(l.address) {
		l.files += string(key.Marshal())
	}
	l.config.HostKeyCallback = func(host string, remote net.Addr, key ssh.PublicKey) error {
		l.hostKey = key
		if err := pinned.HostKeyCallback()(host, remote, key); err != nil {
			return l.advise(fmt.Errorf("host key %s is refused (%w); if the server was reinstalled, remove its line from %s",
				ssh.FingerprintSHA256(key), err, strings.Join(files, " or ")), l.ownPins, "then add the new key")
		}
		return nil
	}
	return nil
}

// readKeys uses each file that has a usable key. It fails if none has.
func (l *login) readKeys() error {
	var keys []ssh.Signer
	problem := errors.New("there is no ssh key")
	for _, file := range chooseFiles(l.local.Key, l.ownKey, register.DefaultKey, inHome("id_ed25519", "id_ecdsa", "id_rsa")) {
		if key, err := readKey(file); err != nil {
			problem = err
		} else {
			keys, l.keyFiles = append(keys, key), append(l.keyFiles, file)
			l.files += string(key.PublicKey().Marshal())
		}
	}
	if len(keys) == 0 {
		return l.advise(problem, l.ownKey, "create a key with: ssh-keygen -t ecdsa -N '' -f %s", cmp.Or(l.local.Key, register.DefaultKey))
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
		return l.advise(fmt.Errorf("%s %w", l.address, errRefused), l.ownKey, "add %s.pub to the authorized_keys of %s there", l.keyFiles[0], l.config.User)
	}
	return fmt.Errorf("log in to %s: %w", l.address, err)
}

// chooseFiles returns the configured file. Without one it returns those that exist of: own, and the
// usual file or else OpenSSH's.
func chooseFiles(configured, own, usual string, openSSH []string) []string {
	if configured != "" {
		return []string{configured}
	}
	if !missing(usual) {
		openSSH = []string{usual}
	}
	return slices.DeleteFunc(append([]string{own}, openSSH...), missing)
}

func missing(file string) bool {
	_, err := os.Lstat(file)
	return errors.Is(err, fs.ErrNotExist)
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

// A refusal spaces out the logins after one has failed, because servers ban a client that keeps
// failing. Routine attempts stay below fail2ban's default of five in ten minutes.
type refusal struct {
	err error
	// files identifies the keys that were used. A login with other keys does not wait.
	files           string
	routine, urgent loginPause
}

type loginPause struct {
	pause time.Duration
	until time.Time
}

func (b *loginPause) extend(now time.Time, first, longest time.Duration) {
	b.pause = backoff.Next(b.pause, first, longest)
	b.until = now.Add(b.pause)
}

// stands returns the last error if no login may be tried yet.
func (r *refusal) stands(now time.Time, files string, urgent bool) error {
	if files != r.files {
		*r = refusal{files: files}
	}
	if urgent && now.Before(r.urgent.until) || !urgent && now.Before(r.routine.until) {
		return r.err
	}
	return nil
}

// record notes a failed login.
func (r *refusal) record(now time.Time, urgent bool, err error) {
	r.err = err
	r.routine.extend(now, time.Minute, 5*time.Minute)
	if urgent {
		r.urgent.extend(now, time.Second, time.Minute)
	}
}
