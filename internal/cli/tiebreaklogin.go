package cli

import (
	"bufio"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/register"
)

// An sshSetup lets both nodes of a pair log in to an ssh register.
type sshSetup struct {
	cmd *cobra.Command
	g   *globals
	at  register.Location
	// fingerprint is the value of --host-key.
	fingerprint string
}

func (s sshSetup) run() error {
	in, out := api.TiebreakLoginRequest{Setting: s.at.String()}, api.TiebreakLogins{}
	err := ask(s.cmd, s.g, api.PathTiebreakLogin, in, &out)
	if _, refused := errors.AsType[*state.Refusal](err); refused {
		return err
	} else if len(out.Nodes) != 2 {
		return nil // the daemon will refuse the setting and say why
	}
	here := out.Nodes[0]
	if err := s.confirm(here); err != nil {
		return err
	}
	if !here.Trusted || !out.Nodes[1].Trusted {
		in.HostKey = here.HostKey
		if err := ask(s.cmd, s.g, api.PathTiebreakLogin, in, &out); err != nil {
			return err
		}
	}
	line, err := authorizeLine(s.at.User, out.Nodes)
	if line == "" {
		return err
	}
	s.g.progress(s.cmd, fmt.Sprintf("adding the nodes' keys to the authorized_keys of %s through your own ssh login", s.at.User))
	if err := s.install(here.HostKey, line); err != nil {
		return err
	}
	return s.verify(in)
}

// verify explains a server that has the nodes' keys, and still refuses them.
func (s sshSetup) verify(in api.TiebreakLoginRequest) error {
	var out api.TiebreakLogins
	if err := ask(s.cmd, s.g, api.PathTiebreakLogin, in, &out); err != nil {
		return err
	}
	for _, n := range out.Nodes {
		if len(n.Refused) > 0 {
			return api.WithHint(fmt.Errorf("%s still refuses the Ed25519 key of %s", s.at.Name, n.Name),
				s.ecdsaAdvice()+"\notherwise the server's log says why it ignores the account's authorized_keys")
		}
	}
	return nil
}

// sftpOnly are the options of authorized_keys that give a node no shell.
const sftpOnly = `restrict,command="internal-sftp"`

func (s sshSetup) ecdsaAdvice() string {
	return fmt.Sprintf("a server in FIPS mode accepts no Ed25519 key; the file below replaces the key for any ssh register that the pair uses now, "+
		"so in that case create the key under another name, add it to both servers, and only then rename it\n"+
		"create an ECDSA key on both nodes:\n\n"+
		"    ssh-keygen -t ecdsa -N '' -f %[1]s\n\n"+
		"add the line of each %[1]s.pub to the authorized_keys of %[2]s, after the options %[3]s, and repeat this command; key in the register block can name another file",
		register.DefaultKey, s.at.User, sftpOnly)
}

// install runs the line on the server, or has the operator do so.
func (s sshSetup) install(hostKey []byte, line string) error {
	err := s.remotely(hostKey, line)
	if err == nil {
		return nil
	}
	paste := fmt.Sprintf("run this line on %s, as %s or as root", s.at.Host(), s.at.User)
	if !interactive() {
		return api.WithHint(fmt.Errorf("cannot install the nodes' keys: %w", err),
			paste+", and then repeat the command:\n\n"+line+"\n\nif you have already done that: "+s.ecdsaAdvice())
	}
	_, err = s.prompt("Your login could not install the keys (%v).\nInstead, %s:\n\n%s\n\nPress Enter when that is done: ", err, paste, line)
	return err
}

func interactive() bool { return term.IsTerminal(syscall.Stdin) }

func (s sshSetup) prompt(format string, args ...any) (string, error) {
	fmt.Fprintf(s.cmd.ErrOrStderr(), format, args...)
	line, err := bufio.NewReader(s.cmd.InOrStdin()).ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("read the answer: %w", err)
	}
	return strings.TrimSpace(line), nil
}

// confirm has the operator accept a host key that this node does not trust yet.
func (s sshSetup) confirm(here api.TiebreakLogin) error {
	sum := sha256.Sum256(here.HostKey)
	seen := "SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:])
	compare := `compare it there with: ssh-keyscan localhost | ssh-keygen -lf -`
	switch {
	case s.fingerprint == seen, s.fingerprint == "" && here.Trusted:
		return nil
	case s.fingerprint != "":
		return api.WithHint(fmt.Errorf("the host key of %s is %s, not %s", s.at.Name, seen, s.fingerprint), compare)
	case !interactive():
		return api.WithHint(fmt.Errorf("the host key of %s is not known yet; it is %s", s.at.Name, seen),
			fmt.Sprintf("%s\nthen run: raftvip tiebreak set %s --host-key %s", compare, s.at, seen))
	}
	answer, err := s.prompt("The host key of %s is %s\n(%s)\nTrust it on both nodes? (yes/no) ", s.at.Name, seen, compare)
	if err == nil && answer != "yes" && answer != seen {
		err = api.WithHint(errors.New("not confirmed: nothing was changed"), `type "yes" to trust the key`)
	}
	return err
}

var (
	// hostKeyType matches the name with which a key in the wire format begins.
	hostKeyType = regexp.MustCompile(`^\x00{3}(?s:.)(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d{3})\x00`)
	notInName   = regexp.MustCompile(`[^A-Za-z0-9._-]`)
)

// remotely runs a line through the operator's ssh, which gets the host key that was just confirmed.
func (s sshSetup) remotely(hostKey []byte, line string) error {
	kind := hostKeyType.FindSubmatch(hostKey)
	if kind == nil {
		return errors.New("the host key has an unusual type")
	}
	pinned, err := os.CreateTemp("", "raftvip-known-hosts")
	if err != nil {
		return err
	}
	defer os.Remove(pinned.Name())
	_, err = fmt.Fprintf(pinned, "%s %s %s\n", s.at.Host(), kind[1], base64.StdEncoding.EncodeToString(hostKey))
	if err := errors.Join(err, pinned.Close()); err != nil {
		return err
	}
	args := []string{"-o", "HostKeyAlias=" + s.at.Host(), "-o", "UserKnownHostsFile=" + pinned.Name(), "-o", "StrictHostKeyChecking=yes", "-o", "ConnectTimeout=10"}
	if !interactive() {
		args = append(args, "-o", "BatchMode=yes")
	}
	// A forced command ignores the line, and may still succeed.
	const done = "raftvip-keys-added"
	args = append(args, "-p", cmp.Or((&url.URL{Host: s.at.Name}).Port(), "22"), "-l", s.at.User, s.at.Host(), line+" && echo "+done)
	ssh := exec.CommandContext(s.cmd.Context(), "ssh", args...)
	ssh.Stderr = s.cmd.ErrOrStderr()
	if out, err := ssh.Output(); err != nil {
		return fmt.Errorf("ssh: %w", err)
	} else if !strings.Contains(string(out), done) {
		return errors.New("the account has no shell")
	}
	return nil
}

// authorizeLine returns the shell command that admits the refused keys to SFTP, or "" if there are
// none. It adds no key twice, but a comment has no key. sshd accepts the files that it creates whether they belong to the user or to root.
func authorizeLine(user string, nodes []api.TiebreakLogin) (string, error) {
	var additions string
	for _, n := range nodes {
		if len(n.Refused) == 0 {
			continue
		}
		if len(n.Refused) != ed25519.PublicKeySize {
			return "", fmt.Errorf("the ssh key of %s is not an Ed25519 key", n.Name)
		}
		options := sftpOnly
		if nodes[0].Dropbear { // it runs OpenSSH's program, and older versions lack "restrict"
			options = `no-port-forwarding,no-agent-forwarding,no-X11-forwarding,no-pty,command="PATH=/usr/lib/openssh:/usr/lib/ssh:/usr/libexec:/usr/libexec/openssh exec sftp-server"`
		}
		key := base64.StdEncoding.EncodeToString(append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), n.Refused...))
		// The first newline ends a last line that has none.
		additions += fmt.Sprintf(` && (grep -qs "^[^#]*%[2]s" .ssh/authorized_keys || printf '\n%%s\n' '%[1]s ssh-ed25519 %[2]s raftvip@%[3]s' >>.ssh/authorized_keys)`,
			options, key, notInName.ReplaceAllString(n.Name, "_"))
	}
	if additions == "" {
		return "", nil
	}
	return fmt.Sprintf(`(umask 022 && cd ~%s && mkdir -p .ssh%s)`, user, additions), nil
}
