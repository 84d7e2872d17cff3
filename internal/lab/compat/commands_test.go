package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

// A program is a raftvip binary.
type program string

func (p program) run(t *testing.T, args ...string) (output string, exitCode int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(p), args...)
	cmd.Env = []string{}
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func build(t *testing.T) program {
	// The test cache cannot see what the compiler reads, so read the sources here as well.
	productFiles(t)
	binary := filepath.Join(t.TempDir(), "raftvip")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, root+"/cmd/raftvip")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build raftvip: %v\n%s", err, out)
	}
	return program(binary)
}

func TestReleasedCommandLineStillWorks(t *testing.T) {
	raftvip := build(t)
	t.Run("commands and flags", raftvip.testCommands)
	t.Run("exit codes", raftvip.testExitCodes)
}

// testCommands passes each command all of its released flags. An entry is a command, optionally
// followed by one flag with a sample value. --help keeps the command from running.
func (p program) testCommands(t *testing.T) {
	flags := map[string][]string{}
	for _, entry := range released(t, "commands", func() []string { return p.discover(t, "raftvip") }) {
		command, flag, ok := strings.Cut(entry, " -")
		if ok {
			flags[command] = append(flags[command], "-"+flag)
		} else if flags[command] == nil {
			flags[command] = []string{}
		}
	}
	for command, flags := range flags {
		args := append(append(strings.Fields(command)[1:], "--help"), flags...)
		out, code := p.run(t, args...)
		if code != 0 {
			t.Errorf("%s rejects a released flag: %s", command, out)
		} else if !regexp.MustCompile(`Usage:\n  ` + command + `\s`).MatchString(out) {
			t.Errorf("released, but now missing: %s", command)
		}
	}
}

var (
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?  `)
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][\w-]*) `)
)

// discover lists a command, its flags and its subcommands from the help text.
func (p program) discover(t *testing.T, command string) []string {
	help, _ := p.run(t, append(strings.Fields(command)[1:], "--help")...)
	_, help, _ = strings.Cut(help, "Usage:\n")
	_, help, _ = strings.Cut(help, "\n\n")
	entries := []string{command}
	for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
		short, long, value := m[1], m[2], ""
		if m[3] != "" {
			// The most demanding sample that the flag accepts identifies its type.
			for _, value = range []string{"=text", "=1s", "=1", "=off"} {
				if _, code := p.run(t, append(strings.Fields(command)[1:], "--help", long+value)...); code == 0 {
					break
				}
			}
		}
		entries = append(entries, command+" "+long+value)
		if short != "" {
			entries = append(entries, command+" "+short+value)
		}
	}
	for _, m := range helpCommand.FindAllStringSubmatch(help, -1) {
		if m[1] != "raftvip" {
			entries = append(entries, p.discover(t, command+" "+m[1])...)
		}
	}
	return entries
}

// testExitCodes provokes each released exit code, against a fake daemon where one is needed.
func (p program) testExitCodes(t *testing.T) {
	group := func(fields string) string {
		return `{"cluster":{"id":"c","leader":"lb1"},"groups":[{"name":"default","addresses":[{"prefix":"192.0.2.10/24"}],` + fields + `}]}`
	}
	voters := func(reachable, tolerates int) string {
		node := `{"name":"lb%d","role":"voter","alive":%t,"eligible":%[2]t}`
		nodes := fmt.Sprintf(node, 1, true) + "," + fmt.Sprintf(node, 2, true) + "," + fmt.Sprintf(node, 3, reachable == 3)
		return fmt.Sprintf(`{"node":{"name":"lb1"},"cluster":{"id":"c","leader":"lb1","voters":3,"reachable":%d,"tolerates":%d},"nodes":[%s],`+
			`"groups":[{"name":"default","owner":"lb1","nodes":[%[3]s],"addresses":[{"prefix":"192.0.2.10/24"}]}]}`, reachable, tolerates, nodes)
	}
	for _, c := range []struct {
		code   int
		args   string
		status int // of the daemon's response; 0 for no daemon
		body   string
	}{
		{0, "status", http.StatusOK, group(`"owner":"lb1"`)},
		{1, "drain lb1", http.StatusConflict, `{"code":"not_found","message":"m"}`},
		{1, "check-config", 0, ""},
		{2, "status --no-such-flag", 0, ""},
		{2, "no-such-command", 0, ""},
		{3, "status", 0, ""},
		{4, "status", http.StatusOK, `{"cluster":{"id":"c"}}`},
		{4, "drain lb1", http.StatusConflict, `{"code":"no_leader","message":"m"}`},
		{4, "--config-test", 0, ""},
		{5, "status", http.StatusOK, group(`"owner":""`)},
		{6, "status", http.StatusOK, group(`"owner_unknown":true`)},
		{7, "status", http.StatusOK, group(`"owner":"lb1","troubles":[{"kind":"stray"}]`)},
		{8, "status", http.StatusOK, group(`"owner":"lb1","troubles":[{"kind":"down"}]`)},
		{9, "drain lb1", http.StatusConflict, `{"code":"silences","message":"m"}`},
		{9, "reload", http.StatusConflict, `{"code":"older","message":"m"}`},
		{0, "status --check", http.StatusOK, voters(3, 1)},
		{1, "status --check", http.StatusOK, voters(2, 0)},
		{2, "status --check", http.StatusOK, group(`"owner":""`)},
		{3, "status --check", 0, ""},
	} {
		dir := t.TempDir()
		socket, invalid := filepath.Join(dir, "s"), filepath.Join(dir, "invalid.conf")
		if err := os.WriteFile(invalid, []byte("raft {\nheartbeat_timeout never\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if c.status == http.StatusOK {
			c.body = judged(t, c.body)
		}
		if c.status != 0 {
			fakeDaemon(t, socket, c.status, c.body)
		}
		out, code := p.run(t, append(strings.Fields(c.args), "--socket", socket, "--config", invalid, "--data-dir", dir)...)
		if code != c.code {
			t.Errorf("raftvip %s with response %s: exit code %d, released %d\n%s", c.args, c.body, code, c.code, out)
		}
	}
}

// judged adds the verdict to the facts of a status, as a daemon does.
func judged(t *testing.T, facts string) string {
	t.Helper()
	var st api.Status
	if err := json.Unmarshal([]byte(facts), &st); err != nil {
		t.Fatal(err)
	}
	verdict.Judge(&st, time.Now(), nil)
	return string(must(json.Marshal(st))(t))
}

// fakeDaemon gives the same response to every request on a control socket.
func fakeDaemon(t *testing.T, socket string, status int, body string) {
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		if _, err := io.WriteString(w, body); err != nil {
			t.Error(err)
		}
	})}}
	server.Start()
	t.Cleanup(server.Close)
}
