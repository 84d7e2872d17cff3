//go:build nightly

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A controlNode runs Ansible against a fleet, in a copy of deploy/ansible.
type controlNode struct {
	*fleet
	dir string
}

func newControlNode(t *testing.T, machines int) *controlNode {
	t.Helper()
	c := &controlNode{newFleet(t, machines), t.TempDir()}
	get[string](t)(shell(c.ctx, repository, `cd deploy/ansible; cp -R roles *.yml "$DIR"; cp "$DEB" "$DIR/raftvip.deb"`, "DIR="+c.dir, "DEB="+quickDeb(t, "1.0")))
	// This stands in for ssh, whose last two arguments are the host and the command.
	ssh := "#!/bin/sh\nshift $(($# - 2))\ncase $1 in\n"
	for _, m := range c.machines {
		ssh += fmt.Sprintf("%v) exec '%s' \"$2\" ;;\n", m.Host.Addr4(netlab.Front), strings.Join(m.Shell(), "' '"))
	}
	testutil.WriteFile(t, filepath.Join(c.dir, "ssh"), ssh+"esac\nexit 255\n", 0o755)
	return c
}

// shell runs a line on the control node.
func (c *controlNode) shell(line string) (string, error) {
	return shell(c.ctx, c.dir, line, "HOME="+c.dir, "LC_ALL=C.UTF-8", "ANSIBLE_NOCOLOR=1", "ANSIBLE_SSH_EXECUTABLE="+filepath.Join(c.dir, "ssh"),
		"ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_PIPELINING=1", "ANSIBLE_REMOTE_USER=root", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3")
}

// play runs the playbook with further arguments.
func (c *controlNode) play(args string) (string, error) {
	return c.shell("ansible-playbook --inventory inventory.yml site.yml " + args)
}

// changesNothing fails the test unless a play succeeds without a change on any host.
func (c *controlNode) changesNothing(args string) {
	c.t.Helper()
	out := get[string](c.t)(c.play(args))
	if len(regexp.MustCompile(`ok=\d+ +changed=0 `).FindAllString(out, -1)) != len(c.machines) {
		c.t.Errorf("the play has changed something:\n%s", out)
	}
}

// TestAnsibleRoleBuildsAClusterIdempotently: the shipped inventory gives three nodes and a witness, and a second play changes
// nothing.
func TestAnsibleRoleBuildsAClusterIdempotently(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newControlNode(t, 4)
	for _, command := range c.guide("docs/ansible.md").take() {
		get[string](t)(c.shell(command.line))
	}
	for _, n := range c.waitVoters(c.machines[0], "raftvip", 4).Nodes {
		if (n.Role == "witness") != (n.Name == "lb4") {
			t.Errorf("%s is a %s", n.Name, n.Role)
		}
	}
	c.waitOwner(documentedVIP, c.machines[0])
	// The inventory's check outweighs the priority of lb1.
	c.run(c.machines[2], "cp /bin/sleep /usr/local/bin/haproxy && systemd-run haproxy infinity")
	c.waitOwner(documentedVIP, c.machines[2])
	const settings = `-e '{raftvip_settings: {drain: 30s, knock: off, status_page: "127.0.0.1:7356", timeout: auto, check: ""}}'`
	get[string](t)(c.play(settings))
	c.run(c.machines[1], "raftvip set | grep -c '# raftvip set' | grep -x 3")
	c.changesNothing(settings)
}
