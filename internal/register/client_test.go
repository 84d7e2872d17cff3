package register_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
)

func shell(t *testing.T, line string) *register.Client {
	command := script.Command{Argv: []string{"/bin/sh", "-c", line, "sh"}, Own: true}
	return registertest.Start(t, "exec:db", register.Local{Commands: map[string]script.Command{"db": command}})
}

func TestInvalidCellsAreNotSentToTheStore(t *testing.T) {
	c := shell(t, "echo created")
	registertest.WantCreate(t, c, "a", "v", true)
	for _, bad := range [][2]string{
		{"", "v"}, {"/a", "v"}, {"a/../../b", "v"}, {"a//b", "v"}, {"a+b", "v"}, {"a\n", "v"}, {strings.Repeat("a", 241), "v"},
		{"a", ""}, {"a", "two\nlines"}, {"a", "\xff"}, {"a", strings.Repeat("v", 256)},
	} {
		if _, err := c.Create(t.Context(), bad[0], bad[1]); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestAmbiguousDriverReplyIsAnError(t *testing.T) {
	for line, want := range map[string]string{
		"true":                      "must print only",
		"echo created; echo exists": "must print only",
		"echo created; echo no route >&2; exit 3": "status 3): no route",
		"yes created": "the command failed",
	} {
		registertest.WantError(t, shell(t, line), want)
	}
}

func TestAbandonedCommandIsStopped(t *testing.T) {
	file := t.TempDir() + "/pid"
	c := shell(t, "echo $$ >"+file+"; exec sleep 100")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, _, err := c.Read(ctx, "a")
		ended <- err
	}()
	pid := testutil.PIDIn(t, file)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
	testutil.Eventually(t, "the command to end", func() bool { return testutil.ProcessGone(pid) })
}

func TestMissingProgramsAreExplained(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	registertest.WantError(t, registertest.Start(t, "file:///mnt", register.Local{}), "go install ./cmd/raftvip-register")
	registertest.WantError(t, registertest.Start(t, "exec:true", register.Local{}), `add command true "PROGRAM"`)
	registertest.WantError(t, registertest.Start(t, "file:///mnt", register.Local{Driver: t.TempDir() + "/none"}), "no such file")
}
