//go:debug tlsmlkem=0

package traces

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var update = flag.Bool("update", false, "rewrite the events in testdata")

const (
	latency = time.Millisecond
	// indent marks the events in a script.
	indent = "    "
)

func TestTraces(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found %d scripts: %v", len(paths), err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Split(string(text), "\n")
			var got []string
			dt.Run(t, func(t *testing.T, w *dt.World) { got = play(t, w, path, want) })
			if t.Failed() || slices.Equal(got, want) {
				return
			}
			if !*update {
				at := firstDifference(got, want)
				t.Fatalf("%s:%d: the trace differs; if that is intended, use -update. From that line on, got:\n%s", path, at+1, strings.Join(got[at:], "\n"))
			}
			if err := os.WriteFile(path, []byte(strings.Join(got, "\n")), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func firstDifference(a, b []string) (i int) {
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	return i
}

// play runs a script, and returns it with the events that it has caused.
func play(t *testing.T, w *dt.World, path string, script []string) (out []string) {
	p := &player{t: t, w: w, watcher: newWatcher(t, w), powerOn: map[*dt.Machine]func(){}}
	defer p.requests.Wait()
	defer p.watcher.stop()
	for i, line := range script {
		if strings.HasPrefix(line, indent) {
			continue
		}
		out = append(out, line)
		command, ok := strings.CutPrefix(line, "> ")
		if !ok {
			if line != "" && line[0] != '#' {
				t.Fatalf("%s:%d: %q is no comment, command or event", path, i+1, line)
			}
			continue
		}
		err := p.do(command)
		for _, event := range p.watcher.take() {
			out = append(out, indent+event)
		}
		if err != nil {
			t.Fatalf("%s:%d: %v. The trace so far:\n%s", path, i+1, err, strings.Join(out, "\n"))
		}
	}
	return out
}

// A player runs the commands of one script.
type player struct {
	t       *testing.T
	w       *dt.World
	watcher *watcher
	// powerOn has the machines that are off.
	powerOn  map[*dt.Machine]func()
	requests sync.WaitGroup
}

func (p *player) do(command string) error {
	verb, args, _ := strings.Cut(command, " ")
	switch verb {
	case "cluster":
		return p.build("", args)
	case "pair":
		return p.build("raft {\n tiebreak file:///mnt/share\n}\n", args)
	case "until":
		return p.watcher.await(args)
	case "wait":
		d, err := time.ParseDuration(args)
		time.Sleep(d)
		return err
	}
	name, target, _ := strings.Cut(args, " ")
	i := slices.IndexFunc(p.w.Machines, func(m *dt.Machine) bool { return m.Name == name })
	if i < 0 {
		return fmt.Errorf("no node %q", name)
	}
	return p.doTo(p.w.Machines[i], verb, target)
}

func (p *player) doTo(m *dt.Machine, verb, target string) error {
	switch verb {
	case "isolate":
		m.Isolate()
	case "power-off":
		p.powerOn[m] = m.PowerOff()
	case "power-on":
		if p.powerOn[m] == nil {
			return fmt.Errorf("%s is not off", m)
		}
		p.powerOn[m]()
		delete(p.powerOn, m)
	case "restart":
		m.BeginRestart()
	case "start":
		m.Start()
	case "transfer":
		p.requests.Go(func() {
			if _, err := dt.Call[struct{}](m, api.PathTransfer, api.TransferRequest{Node: target}); err != nil {
				p.t.Errorf("transfer from %s to %s: %v", m, target, err)
			}
		})
	default:
		return fmt.Errorf("no command %q", verb)
	}
	return nil
}

// build starts a node for each priority. settings begins each node's file.
func (p *player) build(settings, priorities string) error {
	var files []string
	for word := range strings.FieldsSeq(priorities) {
		priority, err := strconv.Atoi(word)
		if err != nil {
			return err
		}
		files = append(files, settings+dt.File(priority, "nopreempt"))
	}
	p.w.Net.FixLatency(latency)
	p.w.AwaitHealthy(p.w.Start(files...)...)
	// The next command finds the heartbeats in a known phase, at an instant at which no message arrives.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 50*time.Millisecond + skew)))
	p.w.Await(dt.Patience, p.promisesEndTogether)
	p.watcher.start()
	return nil
}

// promisesEndTogether fails while the leader's last message has gone to only some of its voters.
func (p *player) promisesEndTogether() error {
	var left []time.Duration
	for _, m := range p.w.Machines[1:] {
		left = append(left, m.Node().Group(state.DefaultGroup).PromiseRemaining(""))
	}
	if slices.Min(left) != slices.Max(left) {
		return fmt.Errorf("the promises still run for %v", left)
	}
	return nil
}
