//go:build nightly

package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestLongHabitSnapshotsInTurn(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	for _, n := range p.Nodes {
		must(t, n.Daemon().Stop())
		copyData(t, n.DataDir, n.DataDir+".snapshot")
		must(t, n.Daemon().Cont())
	}
	for _, n := range p.Nodes {
		p.stop(n)
		must(t, n.Start())
		p.settled("lan", p.a)
	}
	for _, n := range p.Nodes {
		time.Sleep(5 * time.Second) // the peer learns how far this node has come
		must(t, n.Kill())
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".snapshot", n.DataDir))
		must(t, n.Start())
	}
	st := p.warns(p.b, "raftvip recover --i-know")
	command := regexp.MustCompile(`recover --i-know \S+`).FindString(strings.Join(st.Warnings, "\n"))
	run(t, p.b, strings.Fields(command)...)
	p.settled("lan", p.a)
}

func TestLongHabitHookOfOverAMinute(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, instance: "nopreempt"})
	p.edit(p.b, "nopreempt", `notify_backup "/bin/sleep 64"`)
	p.form("lan")
	p.warns(p.b, "notify_backup of VI_1 has been running")
	time.Sleep(50 * time.Second)
	p.await(p.b, "the end of the hook", func(st api.Status) bool {
		return slices.ContainsFunc(st.Hooks, func(h api.Hook) bool { return h.Exited && h.Status == 0 })
	})
	p.serves(p.a)
}
