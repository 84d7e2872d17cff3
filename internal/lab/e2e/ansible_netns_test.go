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

func TestAnsibleRoleRefusesAVariableWithoutEffect(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const ownFile = `raftvip_config: "vrrp_instance V { track_script { used } }", `
	hosts := map[string]struct{ variables, refusal string }{
		"services": {ownFile + "raftvip_services: [haproxy]", "track_service"},
		"priority": {ownFile + "raftvip_priority: 150", "raftvip_priority"},
		"unused":   {ownFile + "raftvip_checks: {use: {script: /bin/true}}", "track_script"},
		"string":   {"raftvip_vips: [192.0.2.10/24], raftvip_services: haproxy", "must be lists"},
		"settings": {"raftvip_settings: {drain: 30s}", "the same on all hosts"},
		"used":     {ownFile + "raftvip_checks: {used: {script: /bin/true}}", ""},
		"tracked":  {`raftvip_services: [haproxy], raftvip_config: "track_service { {{ raftvip_services | join(' ') }} }"`, ""},
		"included": {`raftvip_config: "include conf.d/*.conf", raftvip_checks: {used: {script: /bin/true}}`, ""},
		"witness":  {"raftvip_witness: true, raftvip_services: [haproxy]", ""},
	}
	for name, host := range hosts {
		t.Run(name, func(t *testing.T) {
			const inventory = "raftvip: {hosts: {lb1: {}, lb2: {%s}}, vars: {raftvip_package_file: a.deb, raftvip_secret: %q}}"
			dir := t.TempDir()
			testutil.WriteFile(t, filepath.Join(dir, "hosts.yml"), fmt.Sprintf(inventory, host.variables, strings.Repeat("a", 64)), 0o644)
			// No host can be reached, so a play with good variables ends at its first change.
			out := get[string](t)(shell(t.Context(), repository, `! ansible-playbook --inventory "$HOME/hosts.yml" deploy/ansible/site.yml`,
				"HOME="+dir, "LC_ALL=C.UTF-8", "ANSIBLE_SSH_EXECUTABLE=/bin/false"))
			if began := strings.Contains(out, "Copy the package"); began != (host.refusal == "") || !strings.Contains(out, host.refusal) {
				t.Errorf("want the refusal %q:\n%s", host.refusal, out)
			}
		})
	}
}

// A witness's file has no instances, so writing it would take a voter's checks and hooks away.
func TestAnsibleRoleRefusesAChangedRoleBeforeItWrites(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	hosts := []struct {
		role             string
		witness, refused bool
	}{{"voter", true, true}, {"witness", false, true}, {"voter", false, false}, {"witness", true, false}, {"nonvoter", true, false}, {"", true, false}}
	// The play has no secret, so it ends at its first change.
	const play = `[{hosts: all, connection: local, gather_facts: false, environment: {PATH: %q, ROLE: "{{ joined }}"},
  tasks: [{import_role: {name: raftvip, tasks_from: configure}, vars: {raftvip_secret: "{{ undef() }}"}}]}]`
	const status = `[ -n "$ROLE" ] && printf '{"node": {"id": "a"}, "nodes": [{"id": "a", "role": "%s"}]}' "$ROLE"`
	dir, inventory := t.TempDir(), ""
	for i, h := range hosts {
		inventory += fmt.Sprintf("lb%d joined=%q raftvip_witness=%t\n", i, h.role, h.witness)
	}
	testutil.WriteFile(t, filepath.Join(dir, "hosts"), inventory, 0o644)
	testutil.WriteFile(t, filepath.Join(dir, "play.yml"), fmt.Sprintf(play, dir+":/usr/bin:/bin"), 0o644)
	testutil.WriteFile(t, filepath.Join(dir, "raftvip"), "#!/bin/sh\n"+status+"\n", 0o755)
	out := get[string](t)(shell(t.Context(), repository, `! ansible-playbook --check --inventory "$HOME/hosts" "$HOME/play.yml"`,
		"HOME="+dir, "LC_ALL=C.UTF-8", "ANSIBLE_ROLES_PATH=deploy/ansible/roles", "ANSIBLE_PIPELINING=1", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3"))
	before, after, _ := strings.Cut(out, "Write the cluster secret")
	for i, h := range hosts {
		refused := regexp.MustCompile(fmt.Sprintf(`\[lb%d\].*has joined as a %s`, i, h.role)).MatchString(before)
		if writes := strings.Contains(after, fmt.Sprintf("[lb%d]", i)); refused != h.refused || writes == h.refused {
			t.Fatalf("lb%d, %+v:\n%s", i, h, out)
		}
	}
}
