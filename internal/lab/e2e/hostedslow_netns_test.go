//go:build nightly

package e2e

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	slowRunPace = 50 * time.Millisecond
	// calmFor ends an event, if the provider has been idle and the client served for that long.
	calmFor = 15 * time.Second
	// lastingAfter is when raftvip's outage counts as lasting. keepalived repeats nothing, so its own does after calmFor.
	lastingAfter = 5 * time.Minute
)

// A slowRun plays events with one program and a provider in its slow mode.
type slowRun struct {
	*hostedSite
	unit    string
	takes   time.Duration
	redis   bool
	results []slowResult
	// written counts the client's writes.
	written int
}

type slowResult struct {
	event   string
	gap     time.Duration
	lasting bool
	// lost counts confirmed writes, and asked the requests for a move.
	lost, asked int
	// lostFor is the time from the first lost write to the last. Unlike their number, it does not depend on the client's speed.
	lostFor time.Duration
}

// A slowWrite is one that Redis has confirmed.
type slowWrite struct {
	number int
	at     time.Time
}

func (r slowResult) String() string {
	outage := fmt.Sprintf("%.1f s", r.gap.Seconds())
	if r.lasting {
		outage = "lasting"
	}
	return fmt.Sprintf("%s, %d lost in %.1f s, %d requests", outage, r.lost, r.lostFor.Seconds(), r.asked)
}

// request fetches a page, or adds a new number to a set in Redis.
func (r *slowRun) request() (served bool) {
	via := dialer{from: r.client, to: r.failover, port: web{}.port()}
	question, answer := "GET /"+webHeaders+"\r\n", "HTTP/1.1 200"
	if r.redis {
		r.written++
		via.port, question, answer = 6379, fmt.Sprintf("SADD writes %d\r\n", r.written), ":1"
	}
	var line string
	err := via.once(300*time.Millisecond, func(c net.Conn) (err error) {
		if _, err = fmt.Fprint(c, question); err == nil {
			line, err = bufio.NewReader(c).ReadString('\n')
		}
		return err
	})
	return err == nil && strings.HasPrefix(line, answer)
}

// watch sends requests until the site is calm after the steps have ended. It returns the writes that were confirmed.
func (r *slowRun) watch(ended <-chan struct{}) (result slowResult, confirmed []slowWrite) {
	servedAt := time.Now()
	busyAt, failedAt := servedAt, servedAt
	for ; r.ctx.Err() == nil; time.Sleep(slowRunPace) {
		if r.request() {
			result.gap, servedAt, confirmed = max(result.gap, time.Since(servedAt)), time.Now(), append(confirmed, slowWrite{r.written, time.Now()})
		} else {
			failedAt = time.Now()
		}
		moving, asked := r.provider.load()
		select {
		case <-ended:
		default:
			moving++
		}
		if moving > 0 {
			busyAt = time.Now()
		}
		result.asked, result.lasting = asked, failedAt.After(servedAt)
		givesUp := result.lasting && (r.unit == "keepalived" || time.Since(servedAt) > lastingAfter)
		if time.Since(busyAt) > calmFor && (time.Since(failedAt) > calmFor || givesUp) {
			break
		}
	}
	return result, confirmed
}

// measure records an event, runs its repair, and brings the site back to lb1 with a fast provider.
func (r *slowRun) measure(event string, steps, repair func()) {
	r.provider.slowDown(robotLimits(r.takes))
	var result slowResult
	var confirmed []slowWrite
	ended, watched := make(chan struct{}), make(chan struct{})
	go func() { defer close(watched); result, confirmed = r.watch(ended) }()
	func() {
		defer func() { close(ended); <-watched }()
		time.Sleep(2 * time.Second)
		steps()
	}()
	if result.event = event; r.redis {
		result.lost, result.lostFor = r.missing(confirmed)
	}
	r.t.Logf("%s: %v", event, result)
	r.results = append(r.results, result)
	r.provider.slowDown(robotLimits(time.Second))
	if repair != nil {
		repair()
	}
	r.settle()
}

// missing counts the writes that the only primary lacks.
func (r *slowRun) missing(confirmed []slowWrite) (lost int, lostFor time.Duration) {
	var stored []string
	primaries := 0
	for _, m := range r.machines {
		if strings.HasPrefix(r.run(m, "redis-cli role"), "master") {
			primaries, stored = primaries+1, strings.Fields(r.run(m, "redis-cli smembers writes"))
		}
	}
	if primaries != 1 {
		r.t.Errorf("%d machines are primaries", primaries)
	}
	has := make(map[string]bool)
	for _, n := range stored {
		has[n] = true
	}
	var first time.Time
	for _, w := range confirmed {
		if !has[strconv.Itoa(w.number)] {
			first = cmp.Or(first, w.at)
			lost, lostFor = lost+1, w.at.Sub(first)
		}
	}
	return lost, lostFor
}

func (r *slowRun) settle() {
	switch {
	case r.unit == "raftvip":
		r.awaitHealthyPair()
		r.prints(r.lb1, "raftvip transfer lb1; raftvip status", "the master hook of lb1 has ended without a failure")
	case r.redis: // nopreempt
		r.run(r.lb2, "systemctl stop keepalived; sleep 5; systemctl start keepalived")
		fallthrough
	default:
		time.Sleep(6 * time.Second)
		must(r.t, r.provider.deliver(r.lb1.Name))
	}
	r.eventually("a calm site on lb1", func() error {
		if moving, _ := r.provider.load(); moving > 0 || r.provider.deliversTo() != r.lb1.Name || !r.request() {
			return fmt.Errorf("the provider delivers to %s, with %d moves under way", r.provider.deliversTo(), moving)
		}
		return nil
	})
	if r.redis {
		r.prints(r.lb2, "redis-cli info replication", "master_link_status:up")
	}
}

// wallOwner lets packets arrive at lb1, and no program get them.
func (r *slowRun) wallOwner() (repair func()) {
	exec1(r.t, r.lb1.Host, "nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; policy drop; }; add rule inet wall in iif lo accept")
	return func() { exec1(r.t, r.lb1.Host, "nft", "delete table inet wall") }
}

func (r *slowRun) play() []slowResult {
	during := func(fault func() (repair func()), lasts time.Duration) func() {
		return func() { repair := fault(); time.Sleep(lasts); repair() }
	}
	uplinkOf := func(m *netlab.Machine) func() func() { return func() func() { return r.cutUplink(m) } }
	r.settle()
	if r.takes > time.Second { // otherwise both nodes serve for about as long, and chance decides whose writes stay
		r.measure("a split of 6 s", during(r.split, 6*time.Second), nil)
		r.measure("a split ends just after the move", during(r.split, r.takes+5*time.Second), nil)
	} else {
		r.measure("the owner's firewall drops all input", during(r.wallOwner, 22*time.Second), nil)
	}
	r.measure("the owner's uplink fails beyond the move", during(uplinkOf(r.lb1), r.takes+11*time.Second), nil)
	r.measure("the standby's uplink fails for 12 s", during(uplinkOf(r.lb2), 12*time.Second), nil)
	if r.redis {
		r.measure("a long split", during(r.split, 2*r.takes+15*time.Second), nil)
		return r.results
	}
	onOwner := func(line string) func() { return func() { r.run(r.lb1, line) } }
	r.measure("the service dies", onOwner("systemctl stop haproxy"), onOwner("systemctl start haproxy"))
	r.measure("the owner loses power", func() { must(r.t, r.lb1.LosePower()) }, func() { r.boot(0) })
	return r.results
}

// startRedis starts a pair with nopreempt, whose owner lb1 has the lower priority. Each machine's monitor asks the failover address.
func (s *hostedSite) startRedis() {
	for i, m := range s.machines {
		must(s.t, m.WriteFile(hookPath, s.hook, 0o755))
		must(s.t, m.WriteFile("/usr/local/bin/promote", "#!/bin/sh\nredis-cli replicaof no one\nexec "+hookPath+"\n", 0o755))
		must(s.t, m.WriteFile(keepalivedFile, fmt.Sprintf(`global_defs {
script_user root
}
vrrp_instance db {
interface eth0
virtual_router_id 51
priority %d
nopreempt
unicast_peer {
%v
}
%snotify_master /usr/local/bin/promote
notify_backup "/usr/bin/redis-cli replicaof %[2]v 6379"
}
`, 100+50*i, s.servers[1-i], s.addressOn("eth0")), 0o644))
		s.run(m, `systemd-run --unit store redis-server --protected-mode no --save "" --dir /run --repl-diskless-sync-delay 0`)
		s.run(m, fmt.Sprintf("systemd-run --unit monitor sh -c 'while sleep 0.5; do timeout 1 redis-cli -h %v ping; done'", s.failover))
		s.prints(m, "redis-cli ping", "PONG")
		s.run(m, "systemctl enable --now keepalived; sleep 6")
	}
}

// worseThan says in what raftvip has done worse than keepalived, or returns "".
func (r slowResult) worseThan(theirs slowResult, takes time.Duration) string {
	allowedGap := theirs.gap + time.Second
	if r.lost < theirs.lost { // keepalived has dropped the owner's writes, and so needs no move back. The hook's retry may come a quarter late
		allowedGap = max(allowedGap, takes+takes/4+time.Second)
	}
	switch {
	case r.lasting:
		return "a lasting outage"
	case r.lost > 0 && theirs.lost == 0, r.lostFor > theirs.lostFor+time.Second: // the instants of takeover and heal vary
		return "lost writes"
	case !theirs.lasting && r.gap > allowedGap:
		return "a longer outage"
	}
	return ""
}

// TestSlowProvider plays the same events with the recipe's hook under both programs, each on a site of its own. Run it with -v for the tables.
func TestSlowProvider(t *testing.T) {
	t.Parallel()
	bothHaveTheAddress := func(s *hostedSite) {
		s.alsoAtBoot = func(server int) { must(s.t, s.machines[server].Host.AddAddr(s.failover)) }
		s.alsoAtBoot(0)
		s.alsoAtBoot(1)
		s.startKeepalivedWith("eth0", s.servers, masterHook)
	}
	ownerHasIt := func(s *hostedSite) { s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0")+masterHook) }
	for name, start := range map[string]func(*hostedSite){"no address": bothHaveTheAddress, "failover address": ownerHasIt, "Redis": (*hostedSite).startRedis} {
		speeds := []time.Duration{20 * time.Second, 75 * time.Second}
		if name == "Redis" { // a fast provider lets the stand-in confirm writes in a short split
			speeds = append(speeds, time.Second)
		}
		for _, takes := range speeds {
			t.Run(fmt.Sprintf("%s, %.0f s", name, takes.Seconds()), func(t *testing.T) {
				t.Parallel()
				var theirs, ours []slowResult
				t.Run("site", func(t *testing.T) {
					for unit, results := range map[string]*[]slowResult{"keepalived": &theirs, "raftvip": &ours} {
						t.Run(unit, func(t *testing.T) {
							s := newHostedSite(t, hostedIPv4, netlab.Options{})
							s.ctx, s.hook = bounded(t, 30*time.Minute), recipeHook(t)
							if start(s); unit == "raftvip" {
								s.says(s.lb1, s.migrateFirst(s.lb2), "The pair fails over as keepalived does")
							}
							*results = (&slowRun{hostedSite: s, unit: unit, takes: takes, redis: name == "Redis"}).play()
						})
					}
				})
				table := []string{"event | keepalived | raftvip"}
				for i := range min(len(theirs), len(ours)) {
					table = append(table, fmt.Sprintf("%s | %v | %v", ours[i].event, theirs[i], ours[i]))
					if worse := ours[i].worseThan(theirs[i], takes); worse != "" {
						t.Errorf("%s: raftvip has %s: %v, and keepalived %v", ours[i].event, worse, ours[i], theirs[i])
					}
				}
				t.Log("\n" + strings.Join(table, "\n"))
			})
		}
	}
}
