//go:build nightly

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestCloudCaseRedisKeepsAcknowledgedWrites types the recipe with the changes of its section on clouds.
func TestCloudCaseRedisKeepsAcknowledgedWrites(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	const page = "docs/recipes/redis.md"
	fencing := string(regexp.MustCompile(`(?m)^ +fencing \w+$`).Find(get[[]byte](t)(os.ReadFile(filepath.Join(repository, page)))))
	var d day
	client := new(redisClient)
	d.site = newSite(t, recipe{
		page: page, service: "redis-server", network: d.connectToCloud, redundant: redisReplicates,
		client: func(s *site) appClient {
			for _, m := range s.pair {
				must(t, d.cloud.Equip(m, binary(t), fencing))
			}
			s.serveRegister()
			client.host = s.lab.Client(0)
			return client
		},
		edit: func(_ *site, command string) string {
			return strings.NewReplacer("cat >"+ownFile, "cat >>"+ownFile, "192.0.2.10/24", "192.0.2.10 --cloud aws",
				"--token-file - --now", "--token-file - --now && raftvip tiebreak set exec:lab").Replace(command)
		},
	}, byRaftvip)
	for _, work := range []string{stopAndStart, "raftvip transfer", "raftvip drain && raftvip undrain"} {
		if d.lostWrites(client, work) > 0 {
			t.Fail()
		}
	}
}

// lostWrites runs a command on the owner while the client writes.
func (d *day) lostWrites(client *redisClient, work string) (lost int) {
	d.findRoles()
	client.written = nil
	client.writeDuring(func() {
		d.run(d.first, work)
		d.awaitWhole()
	})
	stored := get[string](d.t)(client.send("KEYS *"))
	for _, key := range client.written {
		if !strings.Contains(stored, key.name) {
			lost++
		}
	}
	d.t.Logf("%s: %d of %d acknowledged writes are lost", work, lost, len(client.written))
	return lost
}

// TestCloudCaseRedisWithDefaultFencing has a tracked Redis without persistence, which systemd restarts at once.
func TestCloudCaseRedisWithDefaultFencing(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	var d day
	client := new(redisClient)
	d.site = newSite(t, recipe{
		page: "docs/recipes/redis.md", service: "redis-server", network: d.connectToCloud, redundant: redisReplicates,
		client: func(s *site) appClient {
			for _, m := range s.pair {
				must(t, d.cloud.Equip(m, binary(t)))
			}
			client.host = s.lab.Client(0)
			return client
		},
		edit: func(_ *site, command string) string {
			// The last two changes are for the page's test: lb1 reaches itself at the address, and no check repeats its hook.
			return strings.NewReplacer("cat >"+ownFile, "cat >>"+ownFile, "192.0.2.10/24", "192.0.2.10 --cloud aws --service redis-server",
				"repl-diskless-sync-delay 0", `save ""`, "ExecStartPre=+/bin/sleep 3", "Restart=always", "    track_script {\n        alive\n    }\n", "",
				"-h 192.0.2.10 set", "-h 192.0.2.12 set", "systemctl start redis-server", "systemctl start redis-server && redis-admin replicaof 192.0.2.12 6379").Replace(command)
		},
	}, byRaftvip)
	// A replica's dump.rdb would be old data to return with.
	const crash = "rm -f /var/lib/redis/dump.rdb && kill -9 $(systemctl show -P MainPID redis-server) && sleep 12"
	try := func(work string) {
		time.Sleep(service.NewFor) // until then, a new service ranks lower, and one that crashes is in a loop
		// Redis replicates asynchronously, so the write of the last moment can be lost.
		if d.lostWrites(client, work) > 1 {
			t.Fail()
		}
	}
	try("systemctl stop raftvip && sleep 2 && systemctl start raftvip")
	try(crash)
	// notify_backup does not run after the second return, so the operator repeats it.
	try(strings.Replace(crash, "sleep 12", "sleep 1 && ", 1) + crash + " && raftvip hook run")

	for _, m := range d.pair { // many scripts hide a failure
		d.run(m, "sed -i 's/exit 75/true/' /usr/local/bin/redis-admin")
	}
	try(crash)
	try("systemctl restart redis-server")

	// A check keeps the node in FAULT beyond the return of Redis, so notify_backup runs only later. Redis must return before the provider has finished.
	for _, m := range d.pair {
		d.run(m, "sed -i 's/|| true/|| exit 75/' /usr/local/bin/redis-admin") // the check uses it too
		d.run(m, `sed -i '/^vrrp_instance/a track_script {\n alive\n}' `+ownFile+` && sed -i '/^vrrp_script/a rise 2' `+ownFile+` && raftvip reload`)
		d.run(m, `sed -i 's/^Restart=always/&\nRestartSec=2/' /etc/systemd/system/redis-server.service.d/*.conf && systemctl daemon-reload`)
	}
	try(crash)

	for _, m := range d.pair {
		must(t, StartHAProxy(t.Context(), m))
	}
	d.run(d.first, "raftvip service track haproxy")
	try(crash)
	d.run(d.first, "journalctl -u raftvip --since -1min | grep 'stops answering' && journalctl -u raftvip --since -1min | grep 'answers again'")

	// The fences of nft let more pass on a link that forwards, as on a host of containers.
	for _, m := range d.pair {
		d.run(m, `sysctl -w net.ipv4.ip_forward=1 && printf 'raft {\n guard nft\n}\n' >>`+ownFile+" && systemctl restart raftvip")
		d.awaitWhole()
	}
	try(crash)
}

// serveRegister runs a store on the first client, and adds it to the machines' files as exec:lab.
func (s *site) serveRegister() {
	var cells sync.Map
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/create" {
			_, exists := cells.LoadOrStore(r.FormValue("cell"), r.FormValue("value"))
			fmt.Fprintln(w, map[bool]string{false: "created", true: "exists"}[exists])
		} else if value, found := cells.Load(r.FormValue("cell")); found {
			fmt.Fprintln(w, "found", value)
		} else {
			fmt.Fprintln(w, "absent")
		}
	})}
	var ln net.Listener
	host := s.lab.Client(0)
	must(s.t, host.Do(func() (err error) { ln, err = net.Listen("tcp", host.Addr4(netlab.Front).String()+":0"); return err }))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // until Close
	s.t.Cleanup(func() { _ = server.Close(); serving.Wait() })
	script := fmt.Sprintf(`exec curl -sf --noproxy '*' --data-urlencode "cell=$2" --data-urlencode "value=$3" "http://%v/$1"`, ln.Addr())
	for _, m := range s.pair {
		must(s.t, m.WriteFile("/usr/sbin/lab-register", "#!/bin/sh\n"+script+"\n", 0o755))
		s.run(m, `printf 'raft {\n register {\n command lab /usr/sbin/lab-register root\n }\n}\n' >>`+ownFile)
	}
}

func (c *redisClient) writeDuring(work func()) {
	var writing sync.WaitGroup
	defer writing.Wait()
	done := make(chan struct{})
	defer close(done)
	writing.Go(func() {
		for {
			select {
			case <-time.After(10 * time.Millisecond):
				_ = c.request() // only acknowledged writes count
			case <-done:
				return
			}
		}
	})
	time.Sleep(operatorsPause)
	work()
}

// The copy on lo lets a server bind the address, but does not exist yet at boot.
func TestCloudCaseServerBoundToTheAddress(t *testing.T) {
	f := newCloudFleet(t)
	c, lb1 := f.moveInto(CloudOptions{Provider: "aws", VIP: privateVIP, Delay: cloudDelay, Bits: 24}), f.machines[0]
	g := f.guide("docs/cloud/aws.md")
	g.next()
	g.take() // TestAWSPage types the failover
	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	for _, m := range f.machines {
		f.run(m, "sysctl net.ipv4.ip_nonlocal_bind=0 && sed -i 's/bind .*:80.*/bind "+privateVIP.String()+":80/' /etc/haproxy/haproxy.cfg && systemctl restart haproxy")
	}
	const warning = "ip_nonlocal_bind"
	f.prints(lb1, "raftvip status", warning)
	f.prints(lb1, "raftvip doctor || true", warning+" is 0, and a service")
	f.run(lb1, "sysctl net.ipv4.ip_nonlocal_bind=1 && ! raftvip status | grep "+warning)

	f.run(lb1, "raftvip leave")
	c.reaches(t, f.machines[1].Host)
	f.prints(lb1, "ip address show lo | grep "+privateVIP.String()+" || echo no copy", "no copy")
}
