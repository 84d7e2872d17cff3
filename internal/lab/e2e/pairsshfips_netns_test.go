//go:build nightly

package e2e

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// fipsScript runs an ssh server with the algorithms of FIPS mode, for root of the machine.
const fipsScript = `set -e
	ssh-keygen -q -t ecdsa -N '' -f /root/host
	mkdir -p /run/sshd /root/.ssh
	cp /root/operator.pub /root/.ssh/authorized_keys
	systemd-run --unit fips --property Type=exec /usr/sbin/sshd -D -f /dev/null -h /root/host -o 'Subsystem sftp internal-sftp' \
		-o PubkeyAcceptedAlgorithms=ecdsa-sha2-nistp256,rsa-sha2-256 -o KexAlgorithms=ecdh-sha2-nistp256 -o Ciphers=aes256-gcm@openssh.com`

// TestFirstHourCaseOfAFIPSRegister follows the hint of "tiebreak set".
func TestFirstHourCaseOfAFIPSRegister(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.installPatient()
	pair, lb1, server := f.machines[:2], f.machines[0], f.machines[2]
	f.found(pair, "--vip 192.0.2.10/24")
	// A key in root's own ~/.ssh would also be the node's.
	f.run(lb1, `ssh-keygen -q -t ecdsa -N '' -f /root/operator && mkdir -p /root/.ssh && echo IdentityFile /root/operator >/root/.ssh/config`)
	must(t, server.Install(lb1.Path("/root/operator.pub"), "/root/operator.pub", 0o644))
	f.run(server, fipsScript)
	f.prints(lb1, "ssh-keyscan lb3", "ecdsa")
	set := "raftvip tiebreak set ssh://root@lb3 --host-key " + strings.Fields(f.run(server, "ssh-keygen -lf /root/host.pub"))[1]

	f.refuses(lb1, set, "still refuses the Ed25519 key", "FIPS")
	said := f.says(lb1, "{ "+set+" || true; }", "FIPS")
	f.says(server, "echo $(grep -c raftvip@ /root/.ssh/authorized_keys) keys", "2 keys")

	create := advised(t, said, `(ssh-keygen .* -f (\S+))`)
	for _, m := range pair {
		f.run(m, create[0])
		must(t, server.Install(m.Path(create[1]+".pub"), "/root/node.pub", 0o644))
		f.run(server, "cat /root/node.pub >>/root/.ssh/authorized_keys")
	}
	f.says(lb1, set, "at most one node answers")
}
