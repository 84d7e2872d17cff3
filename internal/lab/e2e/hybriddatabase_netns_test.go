//go:build nightly

package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// These tests run Redis on a hybrid node and on a machine with keepalived, and judge by a client that writes.

const (
	// failsBackWithin is the time for which a service counts as new, and then the time of a preemption.
	failsBackWithin = 16 * time.Second
	redisCLI        = "/usr/bin/redis-cli --no-auth-warning -a secret"
	redisForClients = `printf 'bind 0.0.0.0\nrequirepass secret\nmasterauth secret\nrepl-diskless-sync-delay 0\nappendonly yes\n' >>/etc/redis/redis.conf`
	roleScript      = "vrrp_script role {\nscript /root/is-primary\ninterval 1\nweight -60\n}\n"
	tracksRole      = "track_script {\nrole\n}\n"
)

// A hybridRedis has its primary on the hybrid node, and its replica beside keepalived.
type hybridRedis struct {
	*fleet
	node, peer *netlab.Machine
	client     *redisClient
}

// newHybridRedis takes further lines for the instance of each machine. It does not start raftvip.
func newHybridRedis(t *testing.T, nodeLines, peerLines string) hybridRedis {
	netlab.Require(t, netlab.Deploy)
	f, node, peer := newPairFleet(t)
	file := func(m *netlab.Machine, path, lines string) {
		must(t, m.WriteFile("/root/is-primary", "#!/bin/sh\n"+redisCLI+" role | grep -qx master\n", 0o755))
		instance := "vrrp_instance db {\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n192.0.2.10/24\n}\n" + lines + "}\n"
		must(t, m.WriteFile(path, roleScript+instance, 0o640))
	}
	f.runAll(redisForClients)
	f.run(peer, "echo replicaof 192.0.2.11 6379 >>/etc/redis/redis.conf")
	f.runAll("systemctl restart redis-server")
	file(node, ownFile, "vrrp hybrid\npriority 150\n"+nodeLines)
	file(peer, keepalivedFile, "priority 100\n"+peerLines)
	return hybridRedis{f, node, peer, &redisClient{host: f.lab.Client(0)}}
}

// start starts both routers, and waits until the node's primary serves and is replicated.
func (r hybridRedis) start(flags string) {
	r.run(r.node, "raftvip init --now "+flags)
	r.waitOwner(documentedVIP, r.node)
	r.run(r.peer, "systemctl start keepalived")
	r.prints(r.peer, redisCLI+" info replication", "master_link_status:up")
	r.eventually("a write", r.client.request)
	time.Sleep(steadyFor) // the node's hooks have had their time
}

// writeDuring writes ten keys a second, and returns the errors of those writes that failed.
func (r hybridRedis) writeDuring(steps func()) (failed []error) {
	var writer sync.WaitGroup
	stop := make(chan struct{})
	writer.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(100 * time.Millisecond):
			}
			if err := r.client.request(); err != nil {
				failed = append(failed, err)
			}
		}
	})
	func() { // a step may end the test
		defer writer.Wait()
		defer close(stop)
		steps()
	}()
	return failed
}

func TestHybridGuideRestartOfAPrimaryKeepsTheAddress(t *testing.T) {
	r := newHybridRedis(t, tracksRole, tracksRole)
	r.start("--service redis-server")
	failed := r.writeDuring(func() {
		r.run(r.node, "systemctl stop redis-server && sleep 6 && systemctl start redis-server")
		time.Sleep(steadyFor)
	})
	for _, err := range failed {
		if strings.Contains(err.Error(), "READONLY") {
			t.Fatalf("a write has reached the replica: %v", err)
		}
	}
	must(t, r.client.request())
	must(t, r.client.findLostKeys())
}

// The weighted script passes, as one for sshd would.
func TestHybridGuideDeadServiceLosesBesideAnUnrelatedScript(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "track_script {\nsshd\n}\n")
	must(t, lb1.WriteFile(ownFile, "vrrp_script sshd {\nscript /bin/true\nweight 2\n}\n"+f.run(lb1, "cat "+ownFile), 0o640))
	f.run(lb1, "raftvip init --service haproxy --now")
	f.awaitPageFrom(lb1)
	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
}

func TestHybridGuideDeadServiceLosesBesideASmallWeight(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "track_script {\nweb\n}\n")
	const script = "vrrp_script web {\nscript \"/usr/bin/systemctl is-active haproxy\"\nweight -20\n}\n"
	must(t, lb1.WriteFile(ownFile, script+f.run(lb1, "cat "+ownFile), 0o640))
	f.run(lb1, "raftvip init --service haproxy --now")
	f.awaitPageFrom(lb1)
	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
	f.keepsServing(lb2)
	f.run(lb1, "systemctl start haproxy")
	f.awaitPageFrom(lb1)
}

func roleHooks(other string) string {
	return `notify_master "` + redisCLI + ` replicaof no one"` + "\n" + `notify_backup "` + redisCLI + " replicaof " + other + ` 6379"` + "\n"
}

func TestHybridGuidePromotedPeerKeepsItsWrites(t *testing.T) {
	r := newHybridRedis(t, roleHooks("192.0.2.12"), roleHooks("192.0.2.11"))
	r.start("--service redis-server")
	r.writeDuring(func() {
		r.run(r.node, "systemctl stop redis-server")
		r.waitOwner(documentedVIP, r.peer)
		r.run(r.node, "sleep 1 && systemctl start redis-server")
		time.Sleep(failsBackWithin)
	})
	must(t, r.client.findLostKeys())
	r.prints(r.node, "raftvip status", "healthy: the VRRP router 192.0.2.12 serves")
	r.prints(r.node, "raftvip status", "systemctl restart raftvip")

	r.writeDuring(func() {
		r.run(r.node, "systemctl restart raftvip")
		r.waitOwner(documentedVIP, r.node)
		r.prints(r.peer, redisCLI+" info replication", "master_link_status:up")
	})
	must(t, r.client.request())
	must(t, r.client.findLostKeys())
}

// A weighted script moves the address. The node's Redis returns as a replica, and gets its copy after Redis's default of 5 s.
func TestHybridGuideReturningReplicaHasTimeToCopy(t *testing.T) {
	r := newHybridRedis(t, tracksRole+roleHooks("192.0.2.12"), tracksRole+roleHooks("192.0.2.11"))
	for _, m := range r.machines {
		must(t, m.WriteFile("/root/is-primary", "#!/bin/sh\n"+redisCLI+" ping\n", 0o755))
	}
	r.start("--service redis-server")
	r.run(r.peer, redisCLI+" config set repl-diskless-sync-delay 5")
	r.run(r.node, "echo replicaof 192.0.2.12 6379 >>/etc/redis/redis.conf && systemctl stop redis-server")
	r.waitOwner(documentedVIP, r.peer)
	r.writeDuring(func() { time.Sleep(2 * time.Second) })
	r.run(r.node, "systemctl start redis-server")
	r.waitOwner(documentedVIP, r.node)
	r.eventually("a write", r.client.request)
	must(t, r.client.findLostKeys())
}

// The node's hook starts a Redis that listens only 12 s after its unit is up. The peer's Redis has died.
func TestHybridGuideWaitsForASlowApplication(t *testing.T) {
	const (
		role = "#!/bin/sh\nif [ $3 = MASTER ]; then systemctl --no-block start slow; else systemctl stop slow; fi\n"
		unit = "[Service]\nExecStart=/bin/sh -c 'sleep 12; exec redis-server --requirepass secret --save \"\"'\n"
	)
	for name, tt := range map[string]struct{ flags, unit string }{
		"its check fails":      {"--check tcp://127.0.0.1:6379", unit},
		"its unit is starting": {"--service slow", "[Service]\nExecStartPre=/bin/sleep 12\nExecStart=redis-server --requirepass secret --save \"\"\n"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newHybridRedis(t, "notify /root/role\n", tracksRole)
			must(t, r.node.WriteFile("/root/role", role, 0o755))
			must(t, r.node.WriteFile("/etc/systemd/system/slow.service", tt.unit, 0o644))
			r.run(r.node, "systemctl stop redis-server && systemctl daemon-reload")
			r.run(r.peer, "systemctl stop redis-server && systemctl start keepalived")
			r.waitOwner(documentedVIP, r.peer)
			r.run(r.node, "raftvip init --now "+tt.flags)
			r.eventually("a write", r.client.request)
			if failed := r.writeDuring(func() { time.Sleep(steadyFor) }); len(failed) > 0 {
				t.Errorf("%d writes have failed after the start, the first with: %v", len(failed), failed[0])
			}
			if starts := r.run(r.node, "journalctl --no-pager -u slow | grep -c Started"); strings.TrimSpace(starts) != "1" {
				t.Errorf("the hook has started the application %s times, want once", starts)
			}
		})
	}
}

// A deployment restarts the backup's HAProxy, and then stops the master's.
func TestHybridGuideRollingDeployment(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "")
	const script = "vrrp_script web {\nscript \"/usr/bin/systemctl is-active haproxy\"\nweight -100\n}\n"
	weighted := strings.Replace(f.run(lb2, "cat "+keepalivedFile), "priority 100", "priority 200\ntrack_script {\nweb\n}", 1)
	must(t, lb2.WriteFile(keepalivedFile, script+weighted, 0o644))
	f.run(lb2, "systemctl reload keepalived")
	f.run(lb1, "raftvip init --service haproxy --now")
	f.keepsServing(lb2)

	f.run(lb1, "systemctl stop haproxy && sleep 2.5 && systemctl start haproxy")
	f.run(lb2, "systemctl stop haproxy")
	stopped := time.Now()
	f.awaitPageFrom(lb1)
	if took := time.Since(stopped); took > 9*time.Second {
		t.Errorf("lb1 has served after %v, so it has waited until its service was no longer new", took)
	}
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
	f.prints(lb1, "raftvip status", "lowered its priority from 200 to 100")
}

func TestHybridGuideFailsBackWithoutAnOverlap(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "notify /root/role\n")
	must(t, lb1.WriteFile("/root/role", "#!/bin/sh\nif [ $3 = MASTER ]; then systemctl start haproxy; else systemctl stop haproxy; fi\n", 0o755))
	f.run(lb1, "raftvip init --service haproxy --now")
	f.awaitPageFrom(lb1)
	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
	f.prints(lb1, "raftvip status", "if a hook starts haproxy, leave it stopped on lb1, which fails back with: systemctl restart raftvip")
	f.run(lb1, "systemctl restart raftvip && ! systemctl is-active haproxy")
	f.awaitPageFrom(lb1)
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
}

// The delay covers the start of Redis, which nothing tracks. The operator reboots the master too soon after the backup.
func TestHybridGuideMasterHookKeepsTheStartupDelay(t *testing.T) {
	const startsLate = "[Service]\nType=simple\nNoExecPaths=\nExecStart=\nExecStart=/bin/sh -c 'sleep 14; exec redis-server /etc/redis/redis.conf --daemonize no'\n"
	for name, migrates := range map[string]bool{"keepalived": false, "raftvip": true} {
		t.Run(name, func(t *testing.T) {
			netlab.Require(t, netlab.Deploy)
			f, lb1, lb2 := newPairFleet(t)
			f.runAll(redisForClients)
			f.run(lb2, "echo replicaof 192.0.2.11 6379 >>/etc/redis/redis.conf")
			f.runAll("systemctl enable redis-server && systemctl restart redis-server")
			f.startDelayedKeepalived(`notify_master "` + redisCLI + ` replicaof no one"`)
			client := &redisClient{host: f.lab.Client(0)}
			f.eventually("a write", client.request)
			if migrates {
				f.run(lb1, f.migrateFirst(lb2))
			}
			f.prints(lb2, redisCLI+" info replication", "master_link_status:up")
			f.prints(lb2, redisCLI+" info keyspace", "keys=")
			time.Sleep(steadyFor) // Redis refuses to stop while it writes its first log

			must(t, lb2.WriteFile("/etc/systemd/system/redis-server.service.d/slow.conf", startsLate, 0o644))
			must(t, lb2.Shutdown(f.ctx))
			f.bootAgain(lb2)
			if migrates {
				f.prints(lb1, "raftvip status", "lb2 is in its start-up delay")
			}
			must(t, lb1.Shutdown(f.ctx))
			f.eventually("a write", client.request)
			must(t, client.findLostKeys())
		})
	}
}
