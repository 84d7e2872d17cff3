package e2e

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestRecipeRedis(t *testing.T) {
	runRecipe(t, recipe{
		page: "docs/recipes/redis.md", service: "redis-server", short: "crash",
		client:     func(s *site) appClient { return &redisClient{host: s.lab.Client(0)} },
		keepalived: (preferredInstance + "nopreempt\n").forKeepalived,
		events:     redisEvents,
		redundant:  redisReplicates,
	})
}

func redisEvents(common []recipeEvent) []recipeEvent {
	return append(common,
		recipeEvent{"slow", []manager{byKeepalived, byRaftvip}, []eventStep{{name: "a command takes 3 s", outage: failureOutage, do: func(s *site) {
			s.run(s.first, "redis-admin client pause 3000 && sleep 6 && redis-admin role | grep -x master")
		}}}},
		recipeEvent{"loading", []manager{byRaftvip}, []eventStep{{name: "both daemons restart seconds apart", outage: 20 * time.Second, do: (*site).restartDuringCopy}}},
		replacementEvent(),
	)
}

// restartDuringCopy restarts the second daemon while the first machine loads its copy, so that Redis refuses the
// promotion. At a real site the load falls between two runs of the check. A slow load and a rare check make that certain.
func (s *site) restartDuringCopy() {
	const rare = "interval 300"
	s.run(s.first, "sed -i '/^vrrp_script/a "+rare+"' "+ownFile)
	s.run(s.first, `redis-admin eval "for i = 1, 4000 do redis.call('set', i, i) end" 0`)
	s.run(s.first, "redis-admin config set key-load-delay 1500 loading-process-events-interval-bytes 1024") // microseconds
	// A write that the new primary lacks rules a partial synchronisation out.
	s.run(s.first, "systemctl stop raftvip && sleep 1 && redis-admin set diverged 1")
	copied := time.Now()
	s.run(s.first, "systemctl start raftvip")
	s.prints(s.first, "redis-admin info persistence | grep ^loading:", "loading:1")
	s.run(s.second, stopAndStart)
	s.prints(s.first, "journalctl --no-pager -u raftvip", "LOADING")
	s.awaitServed()
	s.t.Logf("excused, because the page says that writes after the copy are lost: at most %d keys", s.client.(*redisClient).forget(copied))
	s.run(s.first, "redis-admin config set key-load-delay 0 && sed -i '/"+rare+"/d' "+ownFile+" && raftvip reload")
}

func redisReplicates(s *site) error {
	_, err := s.pair[1].Must(s.ctx, "for h in lb1 lb2; do redis-admin -h $h info replication; done | grep master_link_status:up")
	return err
}

// instanceLines say in a vrrp_instance what a page gives to init. keepalived needs them.
type instanceLines string

const preferredInstance instanceLines = "state BACKUP\ninterface eth0\nvirtual_router_id 51\n@lb1 priority 100\n@lb2 priority 98\n" +
	"virtual_ipaddress {\n192.0.2.10/24\n}\n"

func (l instanceLines) into(file string) string {
	return strings.Replace(file, "vrrp_instance default {\n", "vrrp_instance VI_1 {\n"+string(l), 1)
}

func (l instanceLines) forKeepalived(s *site, machine int) string {
	return l.into(fileOfThePage(s, machine))
}

// fileOfThePage returns the configuration that a page writes.
func fileOfThePage(s *site, _ int) string {
	for _, c := range slices.Concat(runnableBlocks(s.t, filepath.Join(repository, s.recipe.page))...) {
		if file, ok := strings.CutPrefix(c.line, "cat >"+ownFile+" <<END\n"); ok {
			return strings.TrimSuffix(file, "END")
		}
	}
	s.t.Fatalf("%s does not write %s", s.recipe.page, ownFile)
	return ""
}

// A redisClient writes keys through the virtual address, and remembers which process acknowledged each.
type redisClient struct {
	host *netlab.Host

	mu      sync.Mutex
	written []redisKey // in the order of their acknowledgements
}

type redisKey struct {
	name, server string
	at           time.Time
}

// replicatesWithin is the time that a key needs to reach the replica.
const replicatesWithin = 500 * time.Millisecond

var redisRunID = regexp.MustCompile(`run_id:\w+`)

// send sends inline commands, and returns all replies.
func (c *redisClient) send(commands ...string) (string, error) {
	conn, err := dialFromHost(c.host, "tcp", documentedVIP.String()+":6379")
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "AUTH secret\r\n"+strings.Join(commands, "\r\n")+"\r\nQUIT\r\n"); err != nil {
		return "", err
	}
	replies, err := io.ReadAll(conn)
	return strings.TrimPrefix(string(replies), "+OK\r\n"), err
}

func (c *redisClient) request() error {
	name := time.Now().Format("15:04:05.000000000")
	replies, err := c.send("SET "+name+" 1", "INFO server")
	if err != nil {
		return fmt.Errorf("SET: %.60q, %w", replies, err)
	}
	if !strings.HasPrefix(replies, "+OK") {
		return fmt.Errorf("SET: %.60q", replies)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written = append(c.written, redisKey{name, redisRunID.FindString(replies), time.Now()})
	return nil
}

// forget drops the keys that the process which was primary at a time has acknowledged since, and returns their number.
func (c *redisClient) forget(since time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, first := len(c.written), slices.IndexFunc(c.written, func(key redisKey) bool { return key.at.After(since) })
	if first >= 0 {
		primary := c.written[first].server
		c.written = slices.DeleteFunc(c.written, func(key redisKey) bool { return key.server == primary && key.at.After(since) })
	}
	return all - len(c.written)
}

func (c *redisClient) hold() func() error { return c.findLostKeys }

// findLostKeys reports each lost key once, unless it was among the last writes of a primary.
func (c *redisClient) findLostKeys() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	stored, err := c.send("KEYS *")
	if err != nil {
		return err
	}
	var lost []string
	var last redisKey // of the same period as primary
	for _, key := range slices.Backward(c.written) {
		if key.server != last.server {
			last = key
		}
		if last.at.Sub(key.at) >= replicatesWithin && !strings.Contains(stored, key.name) {
			lost = append(lost, key.name)
		}
	}
	c.written = slices.DeleteFunc(c.written, func(key redisKey) bool { return !strings.Contains(stored, key.name) })
	if len(lost) > 0 {
		return fmt.Errorf("%d acknowledged keys are gone, from %s to %s", len(lost), lost[len(lost)-1], lost[0])
	}
	return nil
}
