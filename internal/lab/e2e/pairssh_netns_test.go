package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// nasScript runs a server with OpenSSH on port 22 and Dropbear on port 2222, and three ordinary accounts.
// The operator's key opens vote and bear. jail has only SFTP, in a chroot.
const nasScript = `cd "$1"
mkdir -p /run/sshd vote/.ssh bear/.ssh jail/data
for key in host operator; do ssh-keygen -q -t ed25519 -N '' -f $key; done
dropbearkey -t ed25519 -f host_dropbear >/dev/null
cp operator.pub vote/.ssh/authorized_keys
printf %s "$(cat operator.pub)" >bear/.ssh/authorized_keys
chown -R 2001 vote; chown -R 2002 bear; chown 2003 jail/data
cat /etc/passwd - >passwd <<END
vote:*:2001:65534::/mnt/vote:/bin/sh
bear:*:2002:65534::/mnt/bear:/bin/sh
jail:*:2003:65534::/mnt/jail:/usr/sbin/nologin
END
cat >sshd_config <<END
HostKey /mnt/host
PidFile none
AuthenticationMethods publickey
Subsystem sftp internal-sftp
Match User jail
ChrootDirectory %h
ForceCommand internal-sftp
END
mount --bind . /mnt
mount --bind passwd /etc/passwd
dropbear -F -E -s -p 2222 -r host_dropbear -P dropbear.pid &
exec /usr/sbin/sshd -D -e -f /mnt/sshd_config`

// TestOneCommandSetsUpAnSSHRegister follows docs/registers.md on nodes that have no keys.
func TestOneCommandSetsUpAnSSHRegister(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	p := newPair(t, pairSetup{})
	needRegisterDriver(t)
	nas, dir := p.Lab.Client(0), filepath.Join(p.Lab.Dir(), "nas")
	host := nas.Addr4(netlab.Front).String()
	must(t, os.MkdirAll(dir+"/bin", 0o755))
	servers := get[*netlab.Proc](t)(nas.Start(netlab.Cmd{Name: "nas", OwnPIDs: true, Args: []string{"unshare", "--mount", "sh", "-ec", nasScript, "sh", dir}}))
	netlab.MustWait(t, 30*time.Second, "the ssh servers", func() error {
		if out := servers.Output(); !strings.Contains(out, "Server listening") || !strings.Contains(out, "Not backgrounding") {
			return fmt.Errorf("their output is %q", out)
		}
		return nil
	})
	ssh := get[string](t)(exec.LookPath("ssh"))
	testutil.WriteFile(t, dir+"/bin/ssh", fmt.Sprintf("#!/bin/sh\nexec %s -F none -i %s/operator -o IdentitiesOnly=yes \"$@\"\n", ssh, dir), 0o755)
	// set returns the output of a command that must end with the given words.
	set := func(n *Node, args, want string) string {
		t.Helper()
		out, _ := shell(t.Context(), dir, n.CommandLine("tiebreak", "set", args)+" 2>&1; echo exit $?", "PATH="+dir+"/bin:"+os.Getenv("PATH"))
		if !strings.Contains(out, want) || strings.HasSuffix(out, "exit 0\n") != strings.HasPrefix(want, "at most one") {
			t.Fatalf("set %s: want %q:\n%s\n%s", args, want, out, servers.Tail(1000))
		}
		return out
	}
	const works = "at most one node answers"
	hinted := regexp.MustCompile(`run: raftvip tiebreak set (.*)`)
	keys := func(user string) string {
		return string(get[[]byte](t)(os.ReadFile(filepath.Join(dir, user, ".ssh/authorized_keys"))))
	}
	p.form("lan")

	fingerprint := strings.Fields(exec1(t, nas, "ssh-keygen", "-lf", dir+"/host.pub"))[1]
	set(p.a, "ssh://vote@"+host+" --host-key SHA256:other", "is "+fingerprint+", not SHA256:other")
	set(p.a, hinted.FindStringSubmatch(set(p.a, "ssh://vote@"+host, "it is "+fingerprint))[1], works)
	p.settled("register", p.a)
	if got := keys("vote"); strings.Count(got, `restrict,command="internal-sftp" ssh-ed25519 `) != 2 {
		t.Errorf("want two keys for SFTP:\n%s", got)
	}

	// A replaced node has no key. The hint of status is all that it needs.
	must(t, p.b.Kill())
	p.joinNew(p.b, p.a, "--replace")
	warnings := strings.Join(p.warns(p.a, p.b.Name+" cannot serve").Warnings, "\n")
	again := regexp.MustCompile(`either node: raftvip tiebreak set (ssh://[^\s;]+)`).FindStringSubmatch(warnings)
	if again == nil || strings.Contains(warnings, "this node") {
		t.Fatalf("the warnings are:\n%s", warnings)
	}
	set(p.a, again[1], works)
	if got := keys("vote"); strings.Count(got, "raftvip@") != 3 {
		t.Errorf("want one more key:\n%s", got)
	}

	// Without a shell, the operator pastes one line.
	jail := "ssh://jail@" + host + "/data"
	line := regexp.MustCompile(`(?m)^\(umask.*`).FindString(set(p.b, jail, "run this line on "+host))
	exec1(t, nas, "unshare", "--mount", "sh", "-ec", fmt.Sprintf("mount --bind %s /mnt; mount --bind /mnt/passwd /etc/passwd; umask 077; %s", dir, line))
	set(p.b, "ssh://jail@"+host, "name another directory")
	set(p.b, jail, works)

	set(p.a, hinted.FindStringSubmatch(set(p.a, "ssh://bear@"+host+":2222", "is not known yet"))[1], works)
	p.settled("register", p.a)
	must(t, p.a.Kill())
	p.serves(p.b)
}
