package hook

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

const quoted = `degraded: script "it's $(id) \ ` + "`id`" + `" fails`

func troubled() api.Status {
	return api.Status{
		Node: api.Self{Name: "lb1"}, Health: api.Health{State: api.Degraded, Summary: strings.TrimPrefix(quoted, "degraded: ")},
		Problems: []api.Problem{{Code: "no-standby", Severity: "degraded"}, {Code: "drift", Severity: api.Warning}},
	}
}

func TestWebhookOfTheManualSurvivesQuotes(t *testing.T) {
	got := make(chan healthMessage, 1)
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m healthMessage
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("the request has the type %q, and the error %v", r.Header.Get("Content-Type"), err)
		}
		got <- m
	}))
	defer chat.Close()
	page, err := os.ReadFile("../../docs/monitoring.md")
	testutil.Must(t, err)
	text := strings.Replace(string(regexp.MustCompile(`raft \{\n +notify_health .*\n\}\n`).Find(page)), "https://chat.example.com", chat.URL, 1)
	file, problems := config.LoadBytes("raftvip.conf", []byte(text), config.Options{})
	if len(problems) > 0 {
		t.Fatalf("the manual's line has problems: %v", problems)
	}
	argv := file.Raft.NotifyHealth.Argv
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(messageOf(troubled()).environment(), "PATH="+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", argv, err, out)
	}
	if m := <-got; m.Text != "lb1: "+quoted || strings.Join(m.Codes, " ") != "no-standby" {
		t.Errorf("the webhook got %+v", m)
	}
}

func TestHealthIsMailedOnceAndItsCommandIsRetried(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := idleBench(t, func(_ string, run int) (time.Duration, int) { return 0, []int{exitTempFail, 0}[run] }, func(c *config.Config) {
			mailed, _ := config.LoadBytes("f", []byte("global_defs {\nsmtp_server 192.0.2.9\nnotification_email {\nops@example.com\n}\n}\n"), config.Options{})
			c.Mail, c.Instances[0].Hooks.Mail, c.Raft.NotifyHealth = mailed.Mail, true, notify("page")
		})
		b.Status, b.Public = troubled, func(st api.Status) api.Status { return st }
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		b.WatchHealth(ctx)
		b.record.flush()
		if got := strings.Join(b.run.calls, ", "); got != "2m5s page, 2m10s page" {
			t.Errorf("the runs are %q", got)
		}
		if n := len(b.mailer.queue); n != 1 {
			t.Fatalf("%d mails, want 1", n)
		}
		if l := <-b.mailer.queue; !strings.HasSuffix(l.subject, "] raftvip health - degraded") || l.text != "lb1: "+quoted+"\nProblems: no-standby\n" {
			t.Errorf("the mail is %+v", l)
		}
	})
}
