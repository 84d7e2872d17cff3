package hook

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file tells the cluster's health: to notify_health, and by mail.

// healthPoll is the interval of the looks at the status, which are costly on a large site. closePoll applies while a change waits.
const healthPoll, closePoll = 5 * time.Second, time.Second

// A healthMessage is what the command gets. Slack and Mattermost show its text.
type healthMessage struct {
	Text  string   `json:"text"`
	Node  string   `json:"node"`
	State string   `json:"state"`
	Codes []string `json:"codes"`
	Hint  string   `json:"hint"`
	first string   // the first line of status
}

func messageOf(st api.Status) healthMessage {
	m := healthMessage{Node: st.Node.Name, State: string(st.Health.State), Codes: []string{}, first: display.Line(st.Health.String())}
	m.Text = m.Node + ": " + m.first
	for _, p := range faults(st.Problems) {
		if !slices.Contains(m.Codes, p.Code) {
			m.Codes = append(m.Codes, p.Code)
		}
		if m.Hint == "" && !p.Fix.IsZero() {
			m.Hint = display.Line(p.Fix.String())
		}
	}
	return m
}

func (m healthMessage) environment() []string {
	all, _ := json.Marshal(m) // strings cannot fail
	return []string{
		"RAFTVIP_HEALTH=" + m.State, "RAFTVIP_SUMMARY=" + m.first, "RAFTVIP_PROBLEMS=" + strings.Join(m.Codes, " "),
		"RAFTVIP_HINT=" + m.Hint, "RAFTVIP_JSON=" + string(all),
	}
}

func (m healthMessage) mail(routerID string, at time.Time) queuedMail {
	l := queuedMail{at: at, subject: fmt.Sprintf("[%s] raftvip health - %s", routerID, m.State), text: m.Text + "\n"}
	if len(m.Codes) > 0 {
		l.text += "Problems: " + strings.Join(m.Codes, " ") + "\n"
	}
	if m.Hint != "" {
		l.text += "Hint: " + m.Hint + "\n"
	}
	return l
}

func mailsAlerts(file *config.Config) bool {
	return slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return in.Hooks.Mail }) ||
		slices.ContainsFunc(file.SyncGroups, func(g *config.SyncGroup) bool { return g.Hooks.Mail })
}

// WatchHealth tells each lasting change of the cluster's health until ctx ends.
func (h *Hooks) WatchHealth(ctx context.Context) {
	a := newAlarm(h.record.told(), time.Now())
	var retry *healthMessage
	var pace pacing
	for pause := healthPoll; wait.Sleep(ctx, pause) == nil; {
		pause = healthPoll
		file := h.File()
		if file.Raft.NotifyHealth == nil {
			h.record.forget(config.NotifyHealth)
			if retry = nil; !mailsAlerts(file) {
				a = newAlarm(a.told, time.Now())
				continue
			}
		}
		st := h.Status()
		var tell bool
		if a, tell = a.observe(troubleIn(st.Problems), time.Now()); tell {
			m := messageOf(h.Public(st))
			a.told, retry, pace = a.seen, &m, pacing{}
			if mailsAlerts(file) {
				h.mailer.post(m.mail(file.Global.RouterID, time.Now()))
			}
		}
		if retry != nil && pace.left(time.Now()) <= 0 {
			if file.Raft.NotifyHealth == nil || hasEnded(h.tellHealth(ctx, file, *retry)) {
				retry = nil
				h.record.setTold(a.told)
			}
			pace = pace.after(time.Now(), false, false)
		}
		if a.seen != a.told {
			pause = closePoll
		}
	}
}

func hasEnded(run api.Hook) bool { return run.Exited && run.Status != exitTempFail }

// tellHealth runs notify_health. The record gets only the result, because nothing waits for this command.
func (h *Hooks) tellHealth(ctx context.Context, file *config.Config, m healthMessage) api.Hook {
	hook, limit := file.Raft.NotifyHealth, file.Raft.HookTimeout
	if limit == 0 {
		limit = outdatedAfter
	}
	run := api.Hook{Hook: hook.Keyword, At: time.Now().Round(0)}
	r := h.Runner.Run(ctx, script.Command{
		Argv: hook.Argv, User: hook.User, Group: hook.Group, Policy: file.Global.ScriptPolicy(), Env: m.environment(), Timeout: limit,
	})
	took := time.Since(run.At)
	run.Took, run.Exited, run.Status, run.Result, run.Output = took.Seconds(), r.Exited, r.Status, r.Text, lastLine(r.Output)
	if ctx.Err() != nil {
		return run
	}
	h.record.ran(run)
	attrs := []any{"hook", hook.Keyword, "state", m.State, "took", took.Round(time.Millisecond)}
	if run.Failed() {
		h.Log.Warn("hook "+r.Text, append(attrs, "output", r.Output)...)
	} else {
		h.Log.Info("hook "+r.Text, attrs...)
	}
	return run
}
