package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// observedPassword is in the file of newObserved, and must be shown nowhere.
const observedPassword = "hunter42"

// newObserved forms a cluster with something of everything that can be watched. lb1 owns, lb2 is
// next. A node's check fails while its folder has a file "down". raft are more lines of that block.
func newObserved(t *testing.T, s setup, raft string) *Cluster {
	t.Helper()
	s.nodes, s.names = 3, []string{"lb1", "lb2", "lb3"}
	c := newCluster(t, s)
	for i, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`raft {
    heartbeat_timeout 2s     # a busy machine moves nothing
    metrics_listen :7356
    %s
}
probe lb {
    listen 0.0.0.0:61000
}
vrrp_script chk_haproxy {
    script "/usr/bin/test ! -e %s/down"
    timeout 30
    weight 6
}
vrrp_instance web {
    interface eth0
    virtual_router_id 51
    priority %d
    authentication {
        auth_type PASS
        auth_pass %s
    }
    virtual_ipaddress {
        %s/24
        192.0.2.10/32 dev lo announce probe lb
    }
    track_script {
        chk_haproxy
    }
    notify_master /bin/true
}
`, raft, n.Dir, 102-i, observedPassword, vip4)))
	}
	must(t, c.Found(bounded(t, 2*time.Minute)))
	owner(t, c, c.Nodes[0])
	return c
}

// transferWhenEligible waits until a node is eligible, and then moves the addresses to it.
func transferWhenEligible(t *testing.T, n *Node, args ...string) Result {
	t.Helper()
	netlab.MustWait(t, time.Minute, n.Name+" to be eligible", func() error {
		st, err := n.Status(t.Context())
		for _, member := range st.Nodes {
			if member.Name == n.Name && member.Eligible && st.Cluster.Leader != "" {
				return err
			}
		}
		return fmt.Errorf("%+v: %v", st.Nodes, err)
	})
	return get[Result](t)(n.Must(t.Context(), append([]string{"transfer", n.Name}, args...)...))
}

// listenerOf is the HOST:PORT of metrics_listen.
func listenerOf(n *Node) string { return n.Host.Addr4(netlab.Front).String() + ":7356" }

// httpFrom returns a client whose connections begin in the host.
func httpFrom(h *netlab.Host) *http.Client {
	return &http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = h.Do(func() (err error) {
				conn, err = new(net.Dialer).DialContext(ctx, network, address)
				return err
			})
			return conn, err
		},
	}}
}

// httpGet returns the body of an answer, and an error unless it has the status.
func httpGet(from *netlab.Host, url string, status int) (string, error) {
	resp, err := httpFrom(from).Get("http://" + url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != status {
		err = fmt.Errorf("GET %s: %s, want %d: %s", url, resp.Status, status, body)
	}
	return string(body), err
}

// TestPrometheusRulesFollowMoves: a real server with the shipped rules follows a cluster through its moves.
func TestPrometheusRulesFollowMoves(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newObserved(t, setup{serial: true}, "")
	lb1, lb2, lb3, client := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Lab.Client(0)
	holds := startPrometheus(t, c)
	holds(
		`count(raftvip_build_info) == 3`, `sum(raftvip_group_owner) == 1`, `raftvip_guard_info`,
		`raftvip_group_lease_remaining_seconds{instance="lb1"} > 0 < 2`,
		`raftvip_instance_priority{instance="lb1",vrrp_instance="web"} == 108`, `raftvip_check_priority_change{check="chk_haproxy"} == 6`,
		`raftvip_check_duration_seconds_sum{check="chk_haproxy",result="success"} > 0`,
		`raftvip_address_announcements_total{instance="lb1"} > 0`, `raftvip_announce_last_success{instance="lb1"} == 1`,
		`raftvip_hook_last_success{instance="lb1",name="web",hook="notify_master"} == 1`,
		`raftvip_member_round_trip_seconds_sum{instance="lb1",member="lb3"} > 0`,
		`raftvip_raft_commit_duration_seconds_sum{instance="lb1"} > 0`, `count(raftvip_raft_log_write_duration_seconds_sum > 0) == 3`,
		`keepalived_vrrp_state{instance="lb1",iname="web",intf="eth0",vrid="51",ip_address="10.99.0.100/24"} == 2`,
		`keepalived_vrrp_state{instance="lb2"} == 1`, `keepalived_script_status{name="chk_haproxy"} == 1`,
		`absent({exported_instance!=""})`,
		`absent(ALERTS{alertname!~"RaftvipSlowMember|RaftvipMovesOften"})`, // these are right about a starved machine
	)
	lint := exec.Command("promtool", "check", "metrics")
	lint.Stdin = strings.NewReader(get[string](t)(httpGet(client, listenerOf(lb1)+"/metrics", http.StatusOK)))
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}

	moved := func(reason string) {
		t.Helper()
		holds(`raftvip_group_takeovers_total{instance="lb3",reason="` + reason + `"} > 0`)
	}
	down := get[string](t)(lb1.WriteFile("down", ""))
	moved("priority")
	holds(`raftvip_check_duration_seconds_count{instance="lb1",result="failure"} > 0`, `keepalived_release_master_total{instance="lb1"} > 0`)
	run(t, lb3, "drain", owner(t, c, lb2).Name)
	moved("drain")
	must(t, os.Remove(down))
	lastMove(t, c, owner(t, c, lb1))
	must(t, lb1.Kill())
	moved("election")
	holds(
		`raftvip_group_owner{instance="lb3"} == 1`, `raftvip_raft_elections_total{instance="lb3"} > 0`,
		`raftvip_move_gap_seconds_count{kind="failure"} > 0`, `sum(promhttp_metric_handler_errors_total) == 0`,
		`ALERTS{alertname="RaftvipNotScraped",instance="lb1"}`, `ALERTS{alertname="RaftvipQuorumNearlyLost"}`,
	)
}

func TestAlertsOfTheDefaultPair(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	run(t, p.a, "set", "--status-page", "node:7356")
	holds := startPrometheus(t, p.Cluster)
	holds(`count(raftvip_build_info) == 2`)
	if _, err := httpGet(p.Lab.Client(0), vip4.String()+":7356", http.StatusOK); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a request for the page at the virtual address returns %v, want a refusal", err)
	}
	board := readDashboard(t)
	clients, failover := board.panel(t, "Clients"), board.panel(t, "Failover")
	ownedBy := func(n *Node) string {
		return fmt.Sprintf("%s and on (instance) up{instance=%q}", board.panel(t, "Current owner"), n.Name)
	}
	const served, degraded, wouldWork, no = " == 3", " == 2", " == 2", " == 0"
	holds(append(board.filled(), clients+served, ownedBy(p.a), failover+wouldWork)...)

	run(t, p.a, "drain", p.b.Name)
	holds(`job_member:raftvip_maintenance:excused and on (job, member) raftvip_node_info`, `count(raftvip_maintenance == 1) == 2 unless on () ALERTS`)
	run(t, p.a, "undrain", p.b.Name)

	run(t, p.a, "set", "--force", "--check", "tcp://127.0.0.1:1")
	holds(`ALERTS{alertname="RaftvipOutage",severity="critical"}`)
	holds(clients+no, failover+no, board.panel(t, "Eligible nodes")+no, board.panel(t, "Services and checks")+no, board.panel(t, "Outage in the last day")+" > 0")
	run(t, p.a, "set", "--check", "off")
	p.settled("lan", p.a)

	must(t, p.a.Kill())
	p.serves(p.b)
	holds(clients+degraded, ownedBy(p.b), failover+no, board.panel(t, "Reachable voters")+" == 1")
	holds(
		`increase(raftvip_group_takeovers_total{reason="stand-in"}[5m]) > 0`, `increase(raftvip_move_gap_seconds_count{kind="failure"}[5m]) > 0`,
		`sum(raftvip_group_takeovers_total{reason="other"}) == 0`,
		`ALERTS{alertname="RaftvipNotScraped"}`, `absent(ALERTS{alertname=~"RaftvipOutage|RaftvipNoOwner|RaftvipNoLeader"})`,
	)
}

// startPrometheus scrapes a cluster, with the shipped rules. holds waits until each query has a result.
func startPrometheus(t *testing.T, c *Cluster) (holds func(queries ...string)) {
	client := c.Lab.Client(0)
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\nscrape_configs:\n- job_name: lb\n  static_configs:\n",
		get[string](t)(filepath.Abs("../../../deploy/monitoring/alerts.yml")))
	for _, n := range c.Nodes {
		config += fmt.Sprintf("  - {targets: [%q], labels: {instance: %s}}\n", listenerOf(n), n.Name)
	}
	get[*netlab.Proc](t)(client.Start(netlab.Cmd{Args: []string{
		"prometheus", "--config.file", get[string](t)(c.Nodes[0].WriteFile("prometheus.yml", config)),
		"--storage.tsdb.path", filepath.Join(c.Lab.Dir(), "tsdb"), "--web.listen-address", "127.0.0.1:9090",
	}}))
	return func(queries ...string) {
		t.Helper()
		for _, q := range queries {
			netlab.MustWait(t, 90*time.Second, q, func() error {
				body, err := httpGet(client, "127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(q), http.StatusOK)
				var answer struct{ Data struct{ Result []any } }
				if err == nil && (json.Unmarshal([]byte(body), &answer) != nil || len(answer.Data.Result) == 0) {
					err = fmt.Errorf("no series: %s", body)
				}
				return err
			})
		}
	}
}
