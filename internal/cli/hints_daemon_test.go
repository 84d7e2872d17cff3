package cli_test

import (
	"errors"
	"fmt"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestStatusNamesTheCheckThatKeepsASurvivorFromServing(t *testing.T) {
	operate(t, func(o operator) {
		all := o.Start(dt.File(150), dt.File(100))
		o.AwaitHealthy(all...)
		all[1].Units.Respond(urlcheck.StatusError(503))
		o.run(all[0], "set --require http://127.0.0.1/primary")
		time.Sleep(5 * time.Second)
		all[0].PowerOff()
		time.Sleep(5 * time.Second)
		out := try(all[1], "status").stdout
		first, rest, _ := strings.Cut(out, "\n")
		o.must(errors.Join(containsAll(first, "http://127.0.0.1/primary"), containsAll(rest, "promote", "n2: check http://127.0.0.1/primary")))
	})
}

func TestHintAdmitsAPairsReplacementAtANewAddress(t *testing.T) {
	for _, ownerIsLost := range testutil.Sample(false, true) {
		operate(t, func(o operator) {
			secret := testutil.WriteFile(o.t, filepath.Join(o.t.TempDir(), "secret"), pki.NewSecret().Text(), 0o600)
			left, lost := o.Add(""), o.Add("")
			o.writePeers(secret)
			start(left, lost)
			if (o.awaitFormed() == lost) != ownerIsLost {
				left, lost = lost, left
			}
			o.AwaitHealthy(left, lost)
			o.crash(lost)
			next := o.Add("")
			next.WriteConfig(raftBlock(fmt.Sprint("peers ", left.IP, " ", next.IP), "secret_file "+secret) + oneAddress)
			next.Start()
			time.Sleep(10 * time.Second)
			o.run(left, regexp.MustCompile(`hint: .*: raftvip (.*)`).FindStringSubmatch(o.run(left, "status", "switch "+lost.Name+" off"))[1])
			o.AwaitHealthy(left, next)
		})
	}
}

func TestStatusOfRenumberedNodesNamesNodePeers(t *testing.T) {
	for _, nodes := range testutil.Sample(2, 3) {
		operate(t, func(o operator) {
			all := o.Start(slices.Repeat([]string{oneAddress}, nodes)...)
			o.AwaitHealthy(all...)
			o.renumber(61, 62, 63)
			for _, m := range all {
				m.Start()
				o.await(func() error { return containsAll(try(m, "status").stdout, "raftvip node peers") })
			}
			o.run(all[0], "node peers 192.0.2.62 192.0.2.63")
			o.awaitFormed()
		})
	}
}

// paste runs a command as some output has printed it, and returns what that prints.
func (o operator) paste(m *dt.Machine, output, command string) string {
	o.t.Helper()
	found := regexp.MustCompile(`(?m)raftvip (` + command + `[\w -]*)$`).FindStringSubmatch(output)
	if found == nil {
		o.t.Fatalf("no line ends with raftvip %s:\n%s", command, output)
	}
	return o.run(m, found[1])
}
