package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A site is two nodes and a host for the store.
type site struct {
	*netlab.Lab
	t       *testing.T
	server  *netlab.Host
	address string // of server
}

func newSite(t *testing.T, suite netlab.Suite) site {
	netlab.Require(t, suite)
	t.Parallel()
	l := netlab.ForTest(t, netlab.Options{Nodes: 3})
	server := l.Nodes()[2]
	return site{l, t, server, server.Addr4(netlab.Front).String()}
}

// in returns a program that runs a command line, and its own arguments, in a node.
func (s site) in(node int, line string) string {
	text := fmt.Sprintf("#!/bin/sh\nexport no_proxy='*' NO_PROXY='*'\nexec nsenter --net=/run/netns/%s %s \"$@\"\n", s.Nodes()[node].Namespace(), line)
	return testutil.WriteFile(s.t, s.t.TempDir()+"/in-node", text, 0o755)
}

func (s site) client(node int, location string, local register.Local) *register.Client {
	local.Driver = s.in(node, self(s.t))
	return registertest.Start(s.t, location, local)
}

// resolving returns a client on the first node for which store.test is the server, until lose has fired.
func (s site) resolving(location string, local register.Local) (c *register.Client, lose func() <-chan time.Time) {
	hosts := private(s.t, s.address+" store.test\n")
	local.Driver = s.in(0, fmt.Sprintf(`unshare --mount sh -ec 'mount --bind %s /etc/hosts; mount --bind %s /etc/resolv.conf; exec %s'`,
		hosts, private(s.t, "nameserver "+s.Nodes()[1].Addr4(netlab.Front).String()+"\n"), self(s.t)))
	return registertest.Start(s.t, location, local), func() <-chan time.Time {
		testutil.Must(s.t, os.Truncate(hosts, 0))
		return time.After(5100 * time.Millisecond) // Go caches /etc/hosts for 5 s
	}
}

func (s site) start(c netlab.Cmd) *netlab.Proc {
	c.Env = append(c.Env, "no_proxy=*", "NO_PROXY=*")
	p, err := s.server.Start(c)
	testutil.Must(s.t, err)
	return p
}

// await repeats a command in the server's host until it succeeds.
func (s site) await(args ...string) {
	netlab.MustWait(s.t, 2*time.Minute, args[0], func() error {
		_, err := s.server.Exec(s.t.Context(), args...)
		return err
	})
}

// ready waits until the store accepts a cell.
func (s site) ready(c *register.Client, cell string) {
	netlab.MustWait(s.t, 2*time.Minute, "the store", func() error {
		_, err := c.Create(s.t.Context(), cell, "yes")
		return err
	})
}

// forget drops all packets of the open connections to a port, as a firewall does that has lost its
// state. New connections pass.
func (s site) forget(port string) {
	out, err := s.server.Exec(s.t.Context(), "ss", "-Htn", "state", "established", "sport", "=", port)
	testutil.Must(s.t, err)
	var ports []string
	for line := range strings.Lines(out) {
		ports = append(ports, strings.TrimSpace(line[strings.LastIndex(line, ":")+1:]))
	}
	_, err = s.server.Exec(s.t.Context(), "nft", fmt.Sprintf(
		"table inet forget { chain in { type filter hook input priority 0; tcp dport %s tcp sport { %s } drop; }; }", port, strings.Join(ports, ",")))
	testutil.Must(s.t, err)
}

const examples = "../../deploy/examples/register/"

// command returns a client that runs a script of the examples with its file of settings.
func (s site) command(node int, name, settings string) *register.Client {
	path, err := filepath.Abs(examples + name)
	testutil.Must(s.t, err)
	command := script.Command{Argv: []string{s.in(node, path), private(s.t, settings)}, User: "root"}
	return registertest.Start(s.t, "exec:db", register.Local{Commands: map[string]script.Command{"db": command}})
}

// example tests a script of the examples.
func (s site) example(name, settings string) {
	client := func(node int, settings string) *register.Client { return s.command(node, name, settings) }
	a := client(0, settings)
	s.ready(a, "ready")
	registertest.Conformance(s.t, a, client(1, settings), 3)
	// Nothing listens on the other node.
	unreachable := strings.ReplaceAll(settings, s.address, s.Nodes()[1].Addr4(netlab.Front).String())
	registertest.WantError(s.t, client(0, unreachable+"\nETCDCTL_COMMAND_TIMEOUT=0.2s"), "exited with status")
}

func TestRegisterOnEtcd(t *testing.T) {
	s := newSite(t, netlab.Interop)
	url := "http://" + s.address + ":2379"
	s.start(netlab.Cmd{Args: []string{"etcd", "--data-dir", s.Dir() + "/etcd", "--listen-client-urls", url, "--advertise-client-urls", url}})
	s.example("etcd.sh", "ETCDCTL_ENDPOINTS="+url)
}

func TestRegisterOnPostgreSQL(t *testing.T) {
	s := newSite(t, netlab.Interop)
	const nobody = 65534
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(programs) == 0 {
		t.Fatal("PostgreSQL is not installed; make setup installs it")
	}
	dir := s.Dir() + "/postgresql"
	testutil.Must(t, cmp.Or(os.Chmod(s.Dir(), 0o711), os.Mkdir(dir, 0o700), os.Chown(dir, nobody, nobody)))
	server := s.start(netlab.Cmd{User: nobody, Dir: dir, Env: []string{"PATH=" + programs[0], "PGDATA=" + dir}, Args: []string{"sh", "-ec", `
		initdb --no-sync --no-locale --encoding=UTF8 --username=postgres
		echo 'host all all all trust' >pg_hba.conf
		exec postgres -h '*' -k ''`}})
	defer func() { // a server that is killed leaves its shared memory behind
		testutil.Must(t, server.Signal(os.Interrupt))
		_, err := server.Wait(time.Minute)
		testutil.Must(t, err)
	}()
	text, err := os.ReadFile(examples + "postgresql.sh")
	testutil.Must(t, err)
	s.await(programs[0]+"/psql", "-h", s.address, "-U", "postgres", "-c", string(regexp.MustCompile("CREATE TABLE.*").Find(text)))
	s.example("postgresql.sh", "PGUSER=postgres\nPGHOST="+s.address)

	dead := s.Nodes()[1]
	_, err = dead.Exec(t.Context(), "nft", "table inet dead { chain in { type filter hook input priority 0; tcp dport 5432 drop; }; }")
	testutil.Must(t, err)
	registertest.WantValue(t, s.command(0, "postgresql.sh", fmt.Sprintf("PGUSER=postgres\nPGHOST=%s,%s", dead.Addr4(netlab.Front), s.address)), "ready", "yes")
}

func TestRegisterOnSeaweedFS(t *testing.T) {
	s := newSite(t, netlab.Interop)
	if _, err := exec.LookPath("weed"); err != nil {
		t.Fatalf("%v; make setup installs it", err)
	}
	const users = `{"identities": [{"name": "lb", "credentials": [{"accessKey": "lb", "secretKey": "right"}], "actions": ["Admin", "Read", "Write"]}]}`
	// SeaweedFS puts sockets with fixed names into /tmp.
	s.start(netlab.Cmd{Name: "weed", Env: []string{"WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}, Args: []string{"unshare", "--mount", "sh", "-ec", `
		mount -t tmpfs tmpfs /tmp
		cd /tmp
		echo "$1" >users.json
		exec weed server -dir=. -ip="$2" -master.peers=none -master.telemetry=false -s3 -s3.config=users.json`, "sh", users, s.address}})
	location := "s3://pair/lb?endpoint=http://" + s.address + ":8333"
	local := register.Local{Credentials: private(t, accessKey("right"))}
	a, loseResolver := s.resolving(strings.Replace(location, s.address, "store.test", 1), local)
	// An administrator's first write creates the bucket. SeaweedFS then holds writes for 15 s.
	s.ready(a, "first")
	lost := loseResolver()
	s.ready(a, "ready")
	registertest.Conformance(t, a, s.client(1, location, local), 2) // a race takes seconds

	<-lost
	s.forget("8333")
	registertest.WantValue(t, a, "ready", "yes")
	registertest.WantCreate(t, a, "after", "lb1", true)

	testutil.WriteFile(t, local.Credentials, accessKey("mistyped"), 0o600)
	registertest.WantError(t, a, "SignatureDoesNotMatch")
}
