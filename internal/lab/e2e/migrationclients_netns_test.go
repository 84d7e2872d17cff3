package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/websocket"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file has the clients that must not notice a migration.

// An openClient repeats a step, most often on a connection that it has opened before.
type openClient struct {
	name  string
	step  func() error
	every time.Duration // 0: only before and after the event
}

// noticedWait is shorter than TCP's retransmission of a SYN, and than any VRRP failover.
const noticedWait = 500 * time.Millisecond

// qdiscMoment is how far the start of a handshake may be from the news of a qdisc that has cost it a packet.
const qdiscMoment = 10 * time.Millisecond

// undisturbed fails the test if a step of a client fails or waits during an event.
func (f *fleet) undisturbed(what string, clients []openClient, event func()) {
	f.t.Helper()
	for _, c := range clients {
		must(f.t, c.step())
	}
	control := netlab.StartControl(0)
	defer control.Stop()
	qdiscs, unwatch := f.watchQdiscs()
	defer unwatch()
	ctx, stop := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, c := range clients {
		running.Go(func() {
			steps, longest, err := c.repeat(ctx, func(began time.Time, err error) bool {
				excused := qdiscs.explain(began, err, qdiscMoment+4*control.Within(boottime.Now()-time.Since(began), boottime.Now()))
				if excused {
					f.t.Logf("%s during %s: excused, because a qdisc changed at that moment: %v", c.name, what, err)
				}
				return excused
			})
			f.t.Logf("%s during %s: %d steps, the longest of %v", c.name, what, steps, longest)
			if err != nil || longest > noticedWait+4*control.Max() {
				f.t.Errorf("%s during %s: the longest step took %v, and the error is %v; want no wait and no error", c.name, what, longest, err)
			}
		})
	}
	event()
}

// repeat makes steps until one fails, or until one has begun after the end of ctx. One step may be excused, and is made again.
func (c openClient) repeat(ctx context.Context, excused func(began time.Time, err error) bool) (steps int, longest time.Duration, err error) {
	for last, repeated := false, false; !last && err == nil; steps++ {
		if c.every == 0 {
			<-ctx.Done()
		}
		last = wait.Sleep(ctx, c.every) != nil
		began := time.Now()
		err = c.step()
		if err != nil && !repeated && excused(began, err) {
			began, repeated = time.Now(), true
			err = c.step()
		}
		longest = max(longest, time.Since(began))
	}
	return steps, longest, err
}

const (
	streamsPort, sqlPort = 8081, 6432
	streamChunk          = 16 << 10
	// balancingHAProxy takes its name, the backend of the streams, and that of SQL.
	balancingHAProxy = `defaults
    timeout connect 2s
    timeout client 10m
    timeout server 10m
listen web
    mode http
    option http-no-delay
    bind :::80 v4v6
    http-request return status 200 content-type text/plain string %s if { path / }
    server streams %v:8081
listen sql
    bind :6432
    server postgresql %v:5432
`
)

// startBalancers starts HAProxy on all machines, before a server of streams on the client and a database on the last machine.
func (f *fleet) startBalancers() {
	client := f.lab.Client(0)
	var ln net.Listener
	must(f.t, client.Do(func() (err error) {
		ln, err = net.Listen("tcp", fmt.Sprint(":", streamsPort))
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(serveStream)}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // it ends with an error when it is closed
	f.t.Cleanup(func() { must(f.t, server.Close()); serving.Wait() })
	for _, m := range f.machines {
		text := fmt.Sprintf(balancingHAProxy, m.Name, client.Addr4(netlab.Front), f.machines[len(f.machines)-1].Host.Addr4(netlab.Front))
		must(f.t, m.WriteFile("/etc/haproxy/haproxy.cfg", text, 0o644))
	}
	f.runAll("systemctl start haproxy")
}

// serveStream sends without end, acknowledges each chunk of an upload with a byte, or echoes a websocket.
func serveStream(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/echo" {
		websocket.Handler(echoMessages).ServeHTTP(w, r)
		return
	}
	control, chunk := http.NewResponseController(w), make([]byte, streamChunk)
	for err := control.EnableFullDuplex(); err == nil; {
		reply := chunk
		if r.Method == http.MethodPut {
			_, err = io.ReadFull(r.Body, chunk)
			reply = chunk[:1]
		}
		_, unsent := w.Write(reply)
		err = errors.Join(err, unsent, control.Flush())
	}
}

// webClients returns a download, an upload, and a client that connects anew for each page of a machine.
func (f *fleet) webClients(vip netip.Addr, of *netlab.Machine) []openClient {
	via := dialer{from: f.lab.Client(0), to: vip, port: 80, slowAnswer: f.slowAnswer}
	stream := func(head string, send []byte, receive int) func() error {
		conn := get[net.Conn](f.t)(via.dial(time.Minute))
		f.t.Cleanup(func() { conn.Close() })
		get[int](f.t)(conn.Write(append([]byte(head+"Host: test\r\n\r\n"), send...)))
		body := get[*http.Response](f.t)(http.ReadResponse(bufio.NewReader(conn), nil)).Body
		return func() error {
			err := conn.SetDeadline(time.Now().Add(10 * time.Second))
			_, unread := io.ReadFull(body, make([]byte, receive))
			_, unsent := conn.Write(send)
			return errors.Join(err, unread, unsent)
		}
	}
	const every = 20 * time.Millisecond
	return []openClient{
		{fmt.Sprint("a download from ", vip), stream("GET /stream HTTP/1.1\r\n", nil, streamChunk), every},
		{fmt.Sprint("an upload to ", vip), stream("PUT /stream HTTP/1.1\r\nContent-Length: 1000000000000\r\n", make([]byte, streamChunk), 1), every},
		pageClient(via, of, every),
	}
}

// pageClient connects anew for each page, and wants that of a machine.
func pageClient(via dialer, of *netlab.Machine, every time.Duration) openClient {
	page := func() error {
		got, err := getPage(via, "/")
		if err == nil && got != of.Name {
			return fmt.Errorf("got %q, want the page of %s", got, of.Name)
		}
		return err
	}
	return openClient{fmt.Sprint("new requests to ", via.to), page, every}
}

// sqlClients starts the database, and returns a busy and an idle session of psql, each within a transaction.
func (f *fleet) sqlClients() []openClient {
	f.run(f.machines[len(f.machines)-1], `systemctl unmask postgresql postgresql@ && cd /etc/postgresql/*/main && echo auto >start.conf &&
		printf "listen_addresses = '*'\nssl = off\nfsync = off\n" >>postgresql.conf && echo 'host all all all trust' >pg_hba.conf &&
		systemctl daemon-reload && systemctl restart postgresql`)
	target := fmt.Sprintf("host=%v port=%d user=postgres connect_timeout=2", documentedVIP, sqlPort)
	f.eventually("the database", func() error {
		_, err := f.lab.Client(0).Exec(f.ctx, "psql", target, "-c", "create table if not exists t (n int)")
		return err
	})
	session := func(name string) func() error {
		stdin, commands, err := os.Pipe()
		must(f.t, err)
		results, stdout, err := os.Pipe()
		must(f.t, err)
		get[*netlab.Proc](f.t)(f.lab.Client(0).Start(netlab.Cmd{Name: name, Args: []string{"psql", target, "-qAt", "-v", "ON_ERROR_STOP=1"}, Stdin: stdin, Stdout: stdout}))
		must(f.t, errors.Join(stdin.Close(), stdout.Close()))
		f.t.Cleanup(func() { commands.Close(); results.Close() })
		get[int](f.t)(commands.WriteString("begin;\n"))
		lines := bufio.NewReader(results)
		return func() error {
			_, err := commands.WriteString("insert into t values (1) returning n;\n")
			err = errors.Join(err, results.SetReadDeadline(time.Now().Add(10*time.Second)))
			_, unanswered := lines.ReadString('\n')
			return errors.Join(err, unanswered)
		}
	}
	return []openClient{{"a busy SQL session", session("busy"), 20 * time.Millisecond}, {"an idle SQL session", session("idle"), 0}}
}

// countedHooks are lines of an instance whose hooks each add a line to /root/hooks.
var countedHooks = []string{`notify "/root/count notify"`, `notify_stop "/root/count stop"`, `notify_fault "/root/count fault"`}

// countedGlobals are the like for global_defs.
const countedGlobals = "script_user root\nstartup_script /root/count\nshutdown_script /root/count\nvrrp_notify_fifo /run/states\nvrrp_notify_fifo_script /root/reader"

// endKeepalived makes keepalived run its stop hooks. "systemctl stop" signals the whole unit, and can hit a hook that has just started.
const endKeepalived = "kill $(cat /run/keepalived.pid)"

func (f *fleet) installCounters() {
	for _, m := range f.machines {
		must(f.t, m.WriteFile("/root/count", "#!/bin/sh\necho \"ran $*\" >>/root/hooks\n", 0o755))
		must(f.t, m.WriteFile("/root/reader", "#!/bin/sh\nwhile read -r line; do echo \"read $line\" >>/root/hooks; done <\"$1\"\n", 0o755))
	}
}

// takeHooks returns the hooks that a machine has run since the last call.
func (f *fleet) takeHooks(m *netlab.Machine) string {
	return f.run(m, "touch /root/hooks && cat /root/hooks && rm /root/hooks")
}

// forgetHooks waits until the hooks of keepalived's start have run, and forgets them.
func (f *fleet) forgetHooks() {
	time.Sleep(time.Second)
	for _, m := range f.machines {
		f.takeHooks(m)
	}
}

func (f *fleet) wantNoHook(during string) {
	f.t.Helper()
	for _, m := range f.machines {
		if ran := f.takeHooks(m); ran != "" {
			f.t.Errorf("%s ran hooks during %s, want none:\n%s", m.Name, during, ran)
			f.t.Log(f.run(m, "journalctl --no-pager -o short-precise --lines 100"))
		}
	}
}

// inPlace fails the test if the clients notice an event, or a hook runs.
func (f *fleet) inPlace(what string, clients []openClient, event func()) {
	f.t.Helper()
	f.undisturbed(what, clients, event)
	f.wantNoHook(what)
}

// tells runs a line that has to succeed, and logs and returns all that it printed.
func (f *fleet) tells(m *netlab.Machine, line string) string {
	f.t.Helper()
	out := f.run(m, "{ "+line+"; } 2>&1")
	f.t.Logf("%s# %s\n%s", m.Name, line, out)
	return out
}

// nextLine returns the whole line that migrate has printed for the next machine.
func nextLine(said string) string {
	line, _, _ := strings.Cut(said[joinCommand.FindStringIndex(said)[0]:], "\n")
	return line
}

// wantNoMoveInHistory checks the history of a site that has only been migrated.
func (f *fleet) wantNoMoveInHistory(m *netlab.Machine) {
	f.t.Helper()
	if history := f.tells(m, "raftvip history"); strings.Contains(history, "->") || !strings.Contains(history, "raftvip has replaced keepalived") {
		f.t.Errorf("the history on %s lists a move, or lacks the migration", m.Name)
	}
}
