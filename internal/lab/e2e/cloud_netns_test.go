package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestCloudDeliversAddressesToTheOwner: a client reaches the owner in a network that ignores what machines say of
// themselves and delivers an address as its interface was told, here a fake one of AWS. Whoever
// has lost the address does not get it back from there.
func TestCloudDeliversAddressesToTheOwner(t *testing.T) {
	c, fake := newCloud(t, nil)
	client := c.Lab.Client(0)
	requests := get[*netlab.Client](t)(client.StartClient(netlab.ClientOptions{VIP: vip4}))
	var owners []string
	reaches := func(n *Node) {
		t.Helper()
		owners = append(owners, n.Name)
		netlab.MustWait(t, 30*time.Second, "requests to reach "+n.Name, func() error {
			out, err := client.Exec(t.Context(), "ip", "neigh", "show", vip4.String())
			if err == nil && !strings.Contains(out, n.Host.MAC(netlab.Front).String()) {
				err = errors.New(out)
			}
			if ago, ok := requests.Answering(); err == nil && (!ok || ago > 50*time.Millisecond) {
				err = fmt.Errorf("not answered for %v", ago)
			}
			return err
		})
	}
	first := owner(t, c, nil)
	reaches(first)
	run(t, first, "transfer")
	second := nextOwner(t, c, first)
	reaches(second)

	must(t, second.Kill())
	third := nextOwner(t, c, second)
	reaches(third)
	must(t, second.Start())
	must(t, c.WaitFormed(bounded(t, time.Minute)))

	must(t, third.Daemon().Stop())
	fourth := taker(t, c, c.Others(third))
	reaches(fourth)
	must(t, third.Daemon().Cont())
	must(t, c.WaitFormed(bounded(t, time.Minute)))
	reaches(owner(t, c, nil))

	var moves []string
	for line := range strings.Lines(fake.Output()) {
		moves = append(moves, strings.TrimSpace(strings.TrimPrefix(line, vip4.String())))
	}
	if got, want := slices.Compact(moves), slices.Compact(owners); !slices.Equal(got, want) {
		t.Errorf("the address moved to %v, and its owners were %v", got, want)
	}
}

// TestAnnounceTestVisitsEachNode: announce test takes the address to each node and back, and names a permission
// that was withdrawn after the preflight. doctor names a route of a guest agent.
func TestAnnounceTestVisitsEachNode(t *testing.T) {
	read, faults, err := os.Pipe()
	must(t, err)
	defer read.Close()
	defer faults.Close()
	c, fake := newCloud(t, read)
	home := owner(t, c, nil)
	netlab.MustWait(t, 30*time.Second, "all announcers to be ready", func() error {
		if out := run(t, home, "announce", "status"); strings.Count(out, " yes\n") != 3 || fake.Output() == "" {
			return errors.New(out)
		}
		return nil
	})
	earlier, want := fake.Output(), ""
	out := run(t, home, "announce", "test", vip4.String())
	for _, n := range append(c.Others(home), home) {
		want += fmt.Sprintln(vip4, n.Name)
	}
	if got := strings.TrimPrefix(fake.Output(), earlier); got != want || strings.Count(out, "cloud eu delivered the address in") != 3 {
		t.Errorf("the cloud made the moves\n%swant\n%soutput:\n%s", got, want, out)
	}

	standby := c.Others(home)[0]
	// The route goes on the owner: a standby would answer with it, beside the owner.
	get[string](t)(home.Host.Exec(t.Context(), "ip", "route", "add", "local", vip4.String(), "dev", "eth0", "proto", "66", "metric", "5"))
	if r := get[Result](t)(standby.Run(t.Context(), "doctor", "--json")); !strings.Contains(r.Stdout, "guest agent has added a local route") {
		t.Errorf("doctor: %v", r)
	}
	get[string](t)(home.Host.Exec(t.Context(), "ip", "route", "flush", "table", "local", "proto", "66", vip4.String()+"/32"))

	must(t, json.NewEncoder(faults).Encode(cloudfake.Faults{Forbid: "AssignPrivateIpAddresses"}))
	r := get[Result](t)(home.Run(t.Context(), "announce", "test", "--timeout", "30s", vip4.String()))
	if r.Code != 1 || !regexp.MustCompile(standby.Name+": FAILED: .*ec2:AssignPrivateIpAddresses").MatchString(r.Stdout) || strings.Contains(r.Stdout, "within 30s") {
		t.Errorf("without the permission: %v", r)
	}
	owner(t, c, home)
}

// newCloud forms a cluster in a fake of AWS that reads its faults from a file.
func newCloud(t *testing.T, faults *os.File) (*Cluster, *netlab.Proc) {
	t.Helper()
	c := newCluster(t, setup{nodes: 3})
	for _, folder := range []string{"cmd/raftvip-cloud", "internal/testutil/cloudfake/awsfake"} {
		must(t, BuildBeside(t.Context(), c.binary, folder))
	}
	client := c.Lab.Client(0)
	url := fmt.Sprintf("%v:8080", client.Addr4(netlab.Front))
	args := []string{filepath.Join(filepath.Dir(c.binary), "awsfake"), "-listen", url, "-subnet", "10.99.0.0/24",
		// No announcement changes such an entry.
		"-moved", `ip neigh replace "$1" lladdr "$2" dev eth0 nud permanent`}
	for _, n := range c.Nodes {
		args = append(args, "-machine", fmt.Sprintf("%s,%v,%v", n.Name, n.Host.MAC(netlab.Front), n.Host.Addr4(netlab.Front)))
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`raft {
    heartbeat_timeout 1s     # a busy machine moves nothing
}
cloud eu {
    driver aws
    max_moves 3600
    verify_interval %v
    endpoint http://%s
    metadata http://%s?machine=%s
}
vrrp_instance V {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        %v/24 dev eth0 announce cloud eu private_ip
    }
}
`, cloudVerify, url, url, n.Name, vip4)))
	}
	fake := get[*netlab.Proc](t)(client.Start(netlab.Cmd{Args: args, Stdin: faults}))
	must(t, c.Found(bounded(t, time.Minute)))
	return c, fake
}
