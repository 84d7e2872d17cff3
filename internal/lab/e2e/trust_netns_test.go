package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// credentialsOf returns the ID of a node that has joined, and what it shows to members.
func credentialsOf(t *testing.T, n *Node) (string, *pki.Credentials) {
	t.Helper()
	id, secret, _, err := store.PeekDataDir(n.DataDir)
	must(t, err)
	return id.NodeID, pki.NewCredentials(get[*pki.Authority](t)(pki.NewAuthority(secret)), id.NodeID, nil)
}

// asMember has a node join without starting it, and calls the leader's node API in its name.
func asMember(t *testing.T) (leader *Node, id string, call func(path string, in any) error) {
	t.Helper()
	c := newCluster(t, setup{nodes: 2})
	leader, member := c.Nodes[0], c.Nodes[1]
	c.Nodes = c.Nodes[:1]
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	must(t, member.Join(t.Context(), get[Ticket](t)(TicketFrom(run(t, leader, "token", "create")))))
	id, creds := credentialsOf(t, member)
	client := port.NewClient(func(ctx context.Context, proto, _ string) (net.Conn, error) {
		return overTCP(member.Host, nodePort, creds.Client(proto, ""))(ctx, leader)
	})
	t.Cleanup(client.Close)
	return leader, id, func(path string, in any) error {
		return client.Call(t.Context(), "leader:7355", path, in, new(json.RawMessage))
	}
}

// TestMemberCannotDirectProbesAtOtherHosts: a member cannot have another one send to a stranger, or flood.
func TestMemberCannotDirectProbesAtOtherHosts(t *testing.T) {
	leader, member, call := asMember(t)
	self, _ := credentialsOf(t, leader)
	probe := func(peer string) error {
		return call(api.PathDoctorProbe, api.DoctorProbe{Session: "0123456789abcdef", Nodes: []string{self, peer}})
	}
	if err := probe("10.99.0.200:53"); err == nil || !strings.Contains(err.Error(), "must be a member") {
		t.Errorf("a probe of an address: %v", err)
	}
	var probes errgroup.Group
	for range 4 {
		probes.Go(func() error { return probe(member) })
	}
	if err := probes.Wait(); err == nil || !strings.Contains(err.Error(), "another network probe") {
		t.Errorf("four probes at once: %v", err)
	}
	must(t, probe(member))
}

func TestStatusWarnsOfAClockThatIsOff(t *testing.T) {
	leader, member, call := asMember(t)
	for off, want := range map[time.Duration]bool{9 * time.Second: false, -11 * time.Second: true, time.Hour: true} {
		must(t, call("/peer/report", cluster.Report{NodeID: member, Clock: time.Now().Add(off)}))
		if got := strings.Join(status(t, leader).Warnings, "\n"); strings.Contains(got, "its clock is off") != want {
			t.Errorf("off by %v:\n%s", off, got)
		}
	}
}

// TestScriptsAreNotReplicatedToOtherNodes: a node owns an instance of another node's file, and neither runs
// nor stores that instance's check, hook and announcer. The history names the announcer's
// program, without its arguments, once that has had the address delivered.
func TestScriptsAreNotReplicatedToOtherNodes(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	author, other := c.Nodes[0], c.Nodes[1]
	script := filepath.Join(c.Lab.Dir(), "authors-script")
	testutil.WriteFile(t, script, "#!/bin/sh\nip -o -4 address show eth0 permanent >> $0.ran\necho '{\"ok\": true, \"here\": true}'\n", 0o755)
	in := Instance{Name: "V", VRID: 51, Priority: 150, VIPs: []netip.Addr{vip4}, More: []string{
		"track_script {\n well\n }", "notify " + script, "announce arp", `announce exec "/bin/sh ` + script + `"`,
	}}
	author.Config = get[string](t)(author.WriteFile("raftvip.conf",
		fmt.Sprintf("global_defs {\n script_user root\n}\nvrrp_script well {\n script %s\n timeout 10\n}\n%s", script, in.Conf())))
	must(t, c.Found(bounded(t, time.Minute)))
	owner(t, c, author)
	netlab.MustWait(t, 20*time.Second, "the announcer in the history", func() error {
		if text := run(t, other, "history"); !strings.Contains(text, "exec /bin/sh moved V here") {
			return errors.New(text)
		}
		return nil
	})
	run(t, author, "drain")
	owner(t, c, other)
	_, err := other.Stop()
	must(t, err)

	ran := string(get[[]byte](t)(os.ReadFile(script + ".ran")))
	for n, want := range map[*Node]bool{author: true, other: false} {
		if strings.Contains(ran, n.Host.Addr4(netlab.Front).String()+"/") != want {
			t.Errorf("the script has run on %s: %v\n%s", n.Name, !want, ran)
		}
	}
	if found := exec1(t, other.Host, "sh", "-c", `grep -rl authors-script "$0" || [ $? = 1 ]`, other.DataDir); found != "" {
		t.Errorf("the script is named in %s", found)
	}
}
