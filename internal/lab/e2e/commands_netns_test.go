package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/lab/logpage"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestStatusWatch runs the live view in a real terminal: it follows a move, outlives its daemon,
// scrolls, and gives the terminal back as it was.
func TestStatusWatch(t *testing.T) {
	c := newObserved(t, setup{}, "")
	lb2, lb3 := c.Nodes[1], c.Nodes[2]
	tmux := []string{"tmux", "-f", os.DevNull, "-S", filepath.Join(c.Lab.Dir(), "tmux")}
	get[*netlab.Proc](t)(lb3.Host.Start(netlab.Cmd{Args: append(tmux, "-D"), Env: []string{"SHELL=/bin/sh"}}))
	tell := func(args ...string) (string, error) {
		return lb3.Host.Exec(t.Context(), slices.Concat(tmux, []string{"-N"}, args)...)
	}
	script := `echo before; mode=$(stty -g); ` + strings.Join(lb3.args("status", "--watch"), " ") + ` && [ "$mode" = "$(stty -g)" ] && echo restored; read _`
	netlab.MustWait(t, time.Minute, "tmux", func() error {
		_, err := tell("new-session", "-d", "-x", "140", "-y", "60", script)
		return err
	})
	shows := func(pattern string) {
		t.Helper()
		netlab.MustWait(t, time.Minute, "the terminal to show "+pattern, func() error {
			screen, err := tell("capture-pane", "-p")
			if err == nil && !regexp.MustCompile("(?s)"+pattern).MatchString(screen) {
				err = fmt.Errorf("it shows\n%s", screen)
			}
			return err
		})
	}
	shows(`^raftvip: .*108 = 102 \+ 6 chk_haproxy.*owner +lb1.*q quit`)
	transferWhenEligible(t, lb2)
	shows(`owner +lb2.*lb1 -> lb2`)
	get[time.Duration](t)(lb3.Stop())
	shows(`^raftvip: no status.*error: no raftvip daemon`)
	must(t, lb3.Start())
	shows(`owner +lb2`)
	get[string](t)(tell("resize-window", "-y", "10"))
	shows(`rows 1-8 of`)
	get[string](t)(tell("send-keys", "Down", "j"))
	shows(`rows 3-10 of`)
	get[string](t)(tell("resize-window", "-y", "60", ";", "send-keys", "q"))
	shows(`^before\s+restored\s*$`)
}

// TestCommandsShowProgressAndAppearInHistory: commands that wait say for what, and history finds what they did.
func TestCommandsShowProgressAndAppearInHistory(t *testing.T) {
	c := newObserved(t, setup{}, "")
	lb1, lb2, lb3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	tells := func(n *Node, command string, steps ...string) {
		t.Helper()
		r := get[Result](t)(n.Must(t.Context(), strings.Fields(command)...))
		if !regexp.MustCompile("(?s)"+strings.Join(steps, ".*")).MatchString(r.Stderr) || strings.Contains(r.Stdout, "...") {
			t.Errorf("%s does not tell %q on stderr: %v", command, steps, r)
		}
	}
	netlab.MustWait(t, time.Minute, "the reports from which drill chooses", func() error {
		st, err := lb3.Status(t.Context())
		if slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return !n.Eligible }) {
			return fmt.Errorf("%+v", st.Nodes)
		}
		return err
	})
	tells(lb3, "drill", "move 1 of 2: from lb1 to lb2", "move 2 of 2: from lb2 to lb1")
	lastMove(t, c, lb1)
	tells(lb3, "transfer lb2", "hand over to lb2", "waiting until lb2 owns")
	moved := lastMove(t, c, lb2)

	var moves []api.Move
	must(t, lb3.JSON(t.Context(), &moves, "history", "--group", "default", "--since", moved.At.Format(time.RFC3339Nano)))
	if len(moves) == 0 || moves[0].Seq != moved.Seq {
		t.Errorf("since move %d: %+v", moved.Seq, moves)
	}
	if out := run(t, lb3, "history", "--since", "2999-01-01", "--json"); out != "[]\n" {
		t.Errorf("the future has %s", out)
	}
	fails(t, lb3, 1, []string{`no group "defualt"`}, "history", "--group", "defualt")
	fails(t, lb3, 2, []string{"must be an age"}, "history", "--since", "lately")

	tells(lb2, "drain", "draining lb2")
	tells(owner(t, c, lb1), "leave", "handing over", "asking the leader to remove lb1")
}

// TestDebugBundleHasGuardStateAndNoSecret: that of an owner has what the kernel enforces, and no secret.
func TestDebugBundleHasGuardStateAndNoSecret(t *testing.T) {
	n := newObserved(t, setup{}, "guard bpf").Nodes[0]
	ticket := get[Ticket](t)(TicketFrom(run(t, n, "token", "create")))
	bundle := filepath.Join(n.Dir, "bundle.tar.gz")
	run(t, n, "debug", "bundle", bundle)
	file := func(name string) string { return exec1(t, n.Host, "tar", "-xzOf", bundle, "--wildcards", "*/"+name) }
	for name, want := range map[string]string{
		"status.json": `"name":"lb3"`, "history.json": "first owner", "state.json": `"prefix":"10.99.0.100/24"`, "config.txt": "chk_haproxy",
		"metrics.txt": "raftvip_group_owner", "goroutines.txt": "goroutine profile", "ip-address.txt": vip4.String(),
		"ip-*-link.txt": "eth0", "ip-neighbour.txt": "lladdr",
	} {
		if got := file(name); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", name, want, got)
		}
	}
	var guard struct {
		Entries []struct {
			Address  string
			Deadline int64 `json:"deadline_since_boot_ns"`
		}
	}
	must(t, json.Unmarshal([]byte(file("guard.json")), &guard))
	if e := guard.Entries; len(e) == 0 || e[0].Address != vip4.String() || e[0].Deadline == 0 {
		t.Errorf("the guard's maps: %+v", e)
	}
	all, secret := file("*"), get[[]byte](t)(os.ReadFile(filepath.Join(n.DataDir, "secret")))
	for _, hidden := range []string{observedPassword, ticket.Token, `"tokens"`, strings.TrimSpace(string(secret))} {
		if strings.Contains(all, hidden) {
			t.Errorf("the bundle has %q", hidden)
		}
	}
}

// TestLogLinesHaveIDs: each line of a cluster's life has an ID that the docs list.
func TestLogLinesHaveIDs(t *testing.T) {
	c := newObserved(t, setup{}, "")
	lb1, lb2 := c.Nodes[0], c.Nodes[1]
	run(t, lb1, "reload")
	get[string](t)(lb1.WriteFile("down", ""))
	must(t, owner(t, c, lb2).Kill())
	get[time.Duration](t)(nextOwner(t, c, lb2).Stop())
	docs := logpage.Markdown()
	for _, n := range c.Nodes {
		lines := regexp.MustCompile(`level=.*\n`).FindAllString(n.Daemon().Output(), -1)
		if len(lines) == 0 {
			t.Errorf("%s has logged nothing", n.Name)
		}
		for _, line := range lines {
			if _, id, ok := strings.Cut(strings.TrimSpace(line), " msg_id="); !ok || !strings.Contains(docs, "| "+id+" |") {
				t.Errorf("%s: no documented ID: %s", n.Name, line)
			}
		}
	}
}
