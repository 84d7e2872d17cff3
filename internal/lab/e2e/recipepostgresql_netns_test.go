//go:build nightly

package e2e

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const patronictl = "patronictl -c /etc/patroni/config.yml "

func TestRecipePostgreSQL(t *testing.T) {
	runRecipe(t, recipe{
		page: "docs/recipes/postgresql.md", service: "patroni", servesLate: true, lab: netlab.Options{Nodes: 3}, short: "transfer",
		client: func(s *site) appClient { return &postgresClient{host: s.lab.Client(0)} },
		events: patroniEvents,
		keepalived: func(s *site, machine int) string {
			_, withoutRaft, _ := strings.Cut(fileOfThePage(s, machine), "}\n")
			return withoutRaft
		},
		redundant: func(s *site) error {
			_, err := s.pair[0].Must(s.ctx, "curl -fsS http://lb1:8008/synchronous || curl -fsS http://lb2:8008/synchronous")
			return err
		},
	})
}

// patroniEvents adapts the events to an application that moves the roles itself. The reader's address
// needs both machines, so a step ends only when both are back, and Patroni's timers set its limit.
func patroniEvents(events []recipeEvent) []recipeEvent {
	const roleChange, daemonChange = 30 * time.Second, 15 * time.Second
	steps := map[string][]eventStep{
		"crash":   {{name: "the service crashes and returns", do: (*site).crashService, outage: roleChange, cuts: true}},
		"restart": {{name: "the service restarts", do: onService("restart"), outage: roleChange, cuts: true}},
		"transfer": {{name: "transfer is refused", quiet: true, do: func(s *site) {
			s.refuses(s.first, "raftvip transfer -g writer "+s.second.Name, "script primary")
		}}},
		"drain": {{name: "drain is refused", quiet: true, do: func(s *site) { s.refuses(s.first, "raftvip drain", "script primary") }}},
		"reboot": {{name: "rolling reboot", outage: 2 * roleChange, cuts: true, do: func(s *site) {
			for _, m := range []*netlab.Machine{s.first, s.second} {
				s.status.leaveOut(m)
				must(s.t, m.Shutdown(s.ctx))
				s.powerOnAfterWrite(m)
			}
		}}},
		"power": {
			{name: "the replica loses power and returns", outage: 2 * roleChange, do: func(s *site) {
				s.status.leaveOut(s.second)
				must(s.t, s.second.LosePower())
				s.awaitReadersAlarm(s.first)
				s.powerOnAfterWrite(s.second)
			}},
			{name: "the primary loses power and returns", outage: 2 * roleChange, cuts: true, do: func(s *site) {
				s.losePower()
				s.awaitReadersAlarm(s.second)
				s.powerOnAfterWrite(s.first)
			}},
		},
		"upgrade": {{name: "rolling upgrade", outage: daemonChange, cuts: true, do: func(s *site) {
			s.upgradeBoth()
			for _, m := range s.pair {
				s.run(m, "sed -i s/#selects_owner/selects_owner/ "+ownFile+" && raftvip reload")
			}
		}}},
	}
	for i, e := range events {
		if own, ok := steps[e.name]; ok {
			events[i].steps = own
		}
	}
	both, own := []manager{byKeepalived, byRaftvip}, []manager{byRaftvip}
	return append([]recipeEvent{
		{"switchover", both, []eventStep{{name: "switchover", outage: roleChange, cuts: true, do: func(s *site) {
			s.run(s.first, patronictl+"switchover --force")
			s.awaitOwner(s.second)
		}}}},
		{"daemon", both, []eventStep{{name: "the primary's daemon restarts", outage: daemonChange, do: func(s *site) {
			s.run(s.first, "systemctl restart "+string(s.manager))
		}}}},
		{"slow", both, []eventStep{{name: "Patroni stalls for 4 s", outage: plannedOutage, harmless: true, do: func(s *site) {
			s.run(s.first, "pid=$(systemctl show -P MainPID patroni) && kill -STOP $pid && sleep 4 && kill -CONT $pid && sleep 2")
		}}}},
		{"paused", own, []eventStep{{name: "a paused Patroni stops and returns", outage: roleChange, do: (*site).stopPausedPatroni}}},
		{"waiting", own, []eventStep{{name: "a role leaves before it arrives", outage: 2 * roleChange, cuts: true, do: (*site).moveRoleUnderQuery}}},
	}, events...)
}

// stopPausedPatroni shows that the address needs Patroni, although PostgreSQL goes on running.
func (s *site) stopPausedPatroni() {
	s.run(s.first, patronictl+"pause --wait && systemctl stop patroni")
	s.awaitSilent(documentedVIP)
	s.run(s.first, "pg_isready -h 127.0.0.1 && systemctl start patroni")
	s.awaitOwner(s.first)
	s.run(s.first, patronictl+"resume --wait")
}

// moveRoleUnderQuery promotes the replica while psql waits for it, and only later lets the other machine become one.
// psql sends nothing meanwhile, so only the new owner can end its wait.
func (s *site) moveRoleUnderQuery() {
	reader := s.machines[2]
	s.run(reader, "systemd-run --collect --unit query --setenv PGPASSWORD=secret psql -h "+readersVIP.String()+" -U postgres -c 'select pg_sleep(3600)'")
	s.prints(reader, "PGPASSWORD=secret psql -h "+s.second.Name+" -U postgres -Atc 'select wait_event from pg_stat_activity'", "PgSleep")
	time.Sleep(operatorsPause) // the standby learns of the connection
	s.run(s.first, "systemctl stop patroni")
	s.awaitSilent(readersVIP)
	s.run(reader, "systemctl is-active query")
	s.run(s.first, "systemctl start patroni")
	s.prints(reader, "systemctl is-active query", "inactive")
}

func (s *site) awaitSilent(ip netip.Addr) {
	s.t.Helper()
	s.eventually(ip.String()+" to fall silent", func() error {
		owners, err := s.lab.Owners(ip)
		if len(owners) > 0 {
			return fmt.Errorf("%v answer", owners)
		}
		return err
	})
}

// awaitReadersAlarm wants status to name the reader's address while the other machine is off. Without a leader it says unknown.
func (s *site) awaitReadersAlarm(survivor *netlab.Machine) {
	if s.manager != byRaftvip {
		return
	}
	s.eventually("a write on "+survivor.Name, s.client.(*postgresClient).write)
	s.prints(survivor, "raftvip status --check | grep -oE '^RAFTVIP (CRITICAL|UNKNOWN)[^;]*'", readersVIP.String())
	s.t.Logf("%s says: %s", survivor.Name, s.run(survivor, "raftvip status --check || true"))
}

// powerOnAfterWrite starts a machine when the other one takes writes alone.
func (s *site) powerOnAfterWrite(m *netlab.Machine) {
	s.eventually("a write without "+m.Name, s.client.(*postgresClient).write)
	s.powerOn(m)
	s.awaitWhole()
}

// A postgresClient writes through the writer's address, and asks the reader's for its role.
type postgresClient struct {
	host *netlab.Host

	mu sync.Mutex
	// written are the acknowledged rows, and wrongRole counts the requests that reached the other role.
	written   []int64
	wrongRole int
}

// followsWithin is how long an address may stay with the wrong role: two runs of a check, and a margin.
const followsWithin = 3 * time.Second

// A postgresDialer opens connections that fail after their lifetime.
type postgresDialer struct {
	host     *netlab.Host
	lifetime time.Duration
}

func (d postgresDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := dialFromHost(d.host, network, address)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(d.lifetime))
}

func (d postgresDialer) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return d.Dial(network, address)
}

// session runs f on one new connection.
func (c *postgresClient) session(to netip.Addr, lifetime time.Duration, f func(context.Context, *sql.Conn) error) error {
	connector, err := pq.NewConnector("user=postgres password=secret dbname=postgres port=5432 sslmode=disable host=" + to.String())
	if err != nil {
		return err
	}
	connector.Dialer(postgresDialer{c.host, lifetime})
	ctx, db := context.Background(), sql.OpenDB(connector)
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	defer conn.Close()
	return f(ctx, conn)
}

func (c *postgresClient) requireRole(ctx context.Context, conn *sql.Conn, replica bool) error {
	var recovers bool
	if err := conn.QueryRowContext(ctx, "select pg_is_in_recovery()").Scan(&recovers); err != nil || recovers == replica {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wrongRole++
	return fmt.Errorf("pg_is_in_recovery() is %t", recovers)
}

func (c *postgresClient) write() error {
	return c.session(documentedVIP, time.Second, func(ctx context.Context, conn *sql.Conn) error {
		if err := c.requireRole(ctx, conn, false); err != nil {
			return err
		}
		id := time.Now().UnixNano()
		if _, err := conn.ExecContext(ctx, fmt.Sprintf("create table if not exists rows (id bigint); insert into rows values (%d)", id)); err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.written = append(c.written, id)
		return nil
	})
}

// request writes only while there is a replica. Commits that wait for one would use up the server's connections.
func (c *postgresClient) request() error {
	if err := c.session(readersVIP, time.Second, func(ctx context.Context, conn *sql.Conn) error { return c.requireRole(ctx, conn, true) }); err != nil {
		return err
	}
	return c.write()
}

// hold keeps an idle session on the primary.
func (c *postgresClient) hold() func() error {
	opened, resume, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- c.session(documentedVIP, 5*time.Minute, func(ctx context.Context, conn *sql.Conn) error {
			close(opened)
			<-resume
			if err := conn.PingContext(ctx); err != nil {
				return fmt.Errorf("%w: %w", errCut, err)
			}
			return nil
		})
	}()
	select {
	case err := <-ended:
		return func() error { return err }
	case <-opened:
	}
	return func() error {
		close(resume)
		return cmp.Or(c.session(documentedVIP, time.Minute, c.findLosses), <-ended)
	}
}

// findLosses looks for all acknowledged rows, and judges the roles since its last call.
func (c *postgresClient) findLosses(ctx context.Context, conn *sql.Conn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lost int
	err := conn.QueryRowContext(ctx, "select count(*) from (select unnest($1::bigint[]) except select id from rows) as gone", pq.Array(c.written)).Scan(&lost)
	if lost > 0 {
		err = fmt.Errorf("%d of %d acknowledged rows are gone", lost, len(c.written))
	}
	// A rolling reboot changes the roles twice.
	if wrong := time.Duration(c.wrongRole) * requestEvery; wrong > 2*followsWithin {
		err = errors.Join(err, fmt.Errorf("an address reached the wrong role for %v", wrong))
	}
	c.wrongRole = 0
	return err
}
