package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/wait"
)

func tiebreakCommand(g *globals) *cobra.Command {
	return parentCommand("tiebreak", "Show or set what decides between two nodes that cannot reach each other", tiebreakShowCommand(g), tiebreakSetCommand(g))
}

func tiebreakShowCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Test the tie-breaker from both nodes, and show who holds the third vote",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call(cmd, g, api.PathTiebreak, struct{}{}, tiebreakText)
		},
	}
	g.jsonFlag(c)
	return c
}

func tiebreakSetCommand(g *globals) *cobra.Command {
	var hostKey string
	c := &cobra.Command{
		Use:   "set SETTING",
		Short: "Test a tie-breaker from both nodes, and turn it on",
		Long: `Test a tie-breaker from both nodes, turn it on, and say what the pair then survives.
The addresses stay up. If the test fails, nothing changes.

With a register, the pair survives the loss of either node, and two nodes never answer:

  ssh://USER@HOST[/DIR]              an account on any third machine
  s3://BUCKET/PREFIX                 S3 or a compatible store
  azure://ACCOUNT/CONTAINER/PREFIX   Azure Blob Storage
  gcs://BUCKET/PREFIX                Google Cloud Storage
  file:///DIR                        an NFS or SMB mount
  exec:NAME                          a command from each node's configuration file

For ssh, the command asks you to confirm the host key, creates a key on each node, and installs
both through your own ssh login. If that fails, it prints one line to run on the server.

Without a register:

  lan [gateway ADDRESS|none]   the gateway and ARP decide; some faults give two owners
  owner                        survives clean stops and the loss of the standby
  off                          the pair needs both nodes`,
		Args:      cobra.MinimumNArgs(1),
		ValidArgs: []string{"lan", "owner", "off"},
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := config.ParseTiebreak(strings.Join(args, " "))
			if err != nil {
				return usageError{fmt.Errorf("tiebreak: %w", err)}
			}
			if at, _ := register.Parse(t.Register); at.Kind == register.SSH {
				err = sshSetup{cmd, g, at, hostKey}.run()
			} else if hostKey != "" {
				err = usageError{errors.New("tiebreak: --host-key needs an ssh register")}
			}
			if err != nil {
				return err
			}
			return call(cmd, g, api.PathTiebreakSet, api.TiebreakRequest{Setting: t.String()}, tiebreakText)
		},
	}
	c.Flags().StringVar(&hostKey, "host-key", "", "trust the ssh server without asking if its key has this `FINGERPRINT`, such as SHA256:...")
	g.jsonFlag(c)
	return c
}

// printTiebreak writes the lines that status has for a pair.
func printTiebreak(w io.Writer, t *api.Tiebreak) {
	if t == nil {
		return
	}
	setting := t.Setting
	if t.Setting == "lan" && t.Gateway != "" {
		setting += " (gateway " + t.Gateway + ")"
	}
	if len(t.Nodes) > 0 {
		setting += ", " + cmp.Or(t.Holder, "neither node") + " holds the third vote"
	}
	fmt.Fprintf(w, "tiebreak  %s\npromise   %s\n", setting, t.Promise)
}

func tiebreakText(t api.Tiebreak) string {
	var b strings.Builder
	printTiebreak(&b, &t)
	if !t.Ready && len(t.Problems) == 0 {
		b.WriteString("This cluster is not a pair. The setting applies when it has exactly two nodes.\n")
	}
	for _, n := range t.Nodes {
		switch {
		case n.Fault != "":
			fmt.Fprintf(&b, "test      %s: FAILED\n", n.Name)
		case n.Claim > 0:
			fmt.Fprintf(&b, "test      %s: ok, a claim takes %s\n", n.Name, seconds(n.Claim))
		case n.Tested:
			fmt.Fprintf(&b, "test      %s: ok\n", n.Name)
		}
	}
	for _, p := range t.Problems {
		fmt.Fprintf(&b, "warning: %s\nhint: %s\n", p.What, p.Fix)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// newPair is what join says about a pair that does not run yet.
const newPair = `The two nodes form a pair. Unless a tie-breaker is set, a new pair tests its LAN and uses
"lan": it survives the loss of either node, but both nodes can answer if they cannot hear each
other at all. While the test fails it acts as "owner", which does not survive the loss of the owner.
"raftvip status" shows which applies. A register removes both limits: raftvip tiebreak set --help`

// pairWithin limits how long join waits for a new pair to choose its tie-breaker.
const pairWithin = 15 * time.Second

// reportPair says which tie-breaker the pair of a running daemon has.
func reportPair(ctx context.Context, g *globals, out, talk io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, pairWithin)
	defer cancel()
	fmt.Fprintln(talk, "waiting for the two nodes to test their tie-breaker ...")
	for wait.Sleep(ctx, 100*time.Millisecond) == nil {
		switch st, err := g.status(ctx); {
		case err != nil: // the daemon may still be starting
		case len(st.Nodes) > 2:
			return
		case st.Tiebreak != nil && !st.Tiebreak.Pending:
			fmt.Fprintln(out, tiebreakText(*st.Tiebreak))
			return
		}
	}
	fmt.Fprintln(out, newPair)
}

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
		return nil // an older daemon, or one that will refuse the setting and say why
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
	if err = s.remotely(here.HostKey, line); err == nil {
		return nil
	}
	paste := fmt.Sprintf("run this line on %s, as %s or as root", s.at.Host(), s.at.User)
	if !interactive() {
		return api.WithHint(fmt.Errorf("cannot install the nodes' keys: %w", err), paste+", and then repeat the command:\n\n"+line+"\n")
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
// none. sshd accepts the files that it creates whether they belong to the user or to root.
func authorizeLine(user string, nodes []api.TiebreakLogin) (string, error) {
	var entries string
	for _, n := range nodes {
		if len(n.Refused) == 0 {
			continue
		}
		if len(n.Refused) != ed25519.PublicKeySize {
			return "", fmt.Errorf("the ssh key of %s is not an Ed25519 key", n.Name)
		}
		options := `restrict,command="internal-sftp"`
		if nodes[0].Dropbear { // it runs OpenSSH's program, and older versions lack "restrict"
			options = `no-port-forwarding,no-agent-forwarding,no-X11-forwarding,no-pty,command="PATH=/usr/lib/openssh:/usr/lib/ssh:/usr/libexec:/usr/libexec/openssh exec sftp-server"`
		}
		key := base64.StdEncoding.EncodeToString(append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), n.Refused...))
		entries += fmt.Sprintf(" '%s ssh-ed25519 %s raftvip@%s'", options, key, notInName.ReplaceAllString(n.Name, "_"))
	}
	if entries == "" {
		return "", nil
	}
	// The first newline ends a last line that has none.
	return fmt.Sprintf(`(umask 022 && cd ~%s && mkdir -p .ssh && printf '\n%%s\n'%s >>.ssh/authorized_keys)`, user, entries), nil
}
