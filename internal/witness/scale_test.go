//go:build nightly

package witness

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/api"
)

// EnvScale is for how many clusters TestScaleToManyIdlePairs measures a witness, and EnvScaleHeartbeat
// their heartbeat timeout.
const (
	EnvScale          = "RAFTVIP_WITNESS_SCALE"
	EnvScaleHeartbeat = "RAFTVIP_WITNESS_HEARTBEAT"
)

// TestScaleToManyIdlePairs measures what a witness takes of its machine for many pairs of nodes that are
// idle: the program itself, with its own limits, in a process of its own.
func TestScaleToManyIdlePairs(t *testing.T) {
	count, _ := strconv.Atoi(os.Getenv(EnvScale))
	if count == 0 {
		t.Skipf("set %s to a number of clusters, and %s to 300ms or another timeout", EnvScale, EnvScaleHeartbeat)
	}
	heartbeat := 300 * time.Millisecond
	if text := os.Getenv(EnvScaleHeartbeat); text != "" {
		var err error
		if heartbeat, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}
	s := settings(t)
	program := filepath.Join(t.TempDir(), "raftvip")
	if out, err := exec.Command("go", "build", "-o", program, "github.com/raftvip/raftvip/cmd/raftvip").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmd := exec.Command(program, "witness", "run", "--data-dir", s.DataDir, "--socket", s.Socket, "--listen", s.Listen, "--log-level", "error")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Signal(syscall.SIGTERM); cmd.Wait() })
	client := api.NewClient(s.Socket)
	eventually(t, "the witness answers", func() bool {
		return client.Call(context.Background(), api.PathWitnessList, struct{}{}, new(api.WitnessStatus)) == nil
	})
	pairs := make([]*pair, count)
	var opening errgroup.Group
	opening.SetLimit(4)
	for i := range pairs {
		opening.Go(func() error {
			p := newPair(t, loopback, i, heartbeat)
			pairs[i] = p
			in := p.adds()
			for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
				err := client.Call(context.Background(), api.PathWitnessAdd, in, new(api.WitnessCluster))
				if err == nil || time.Now().After(end) {
					return err
				}
				in.Replace = true // the leader has changed, and may have admitted it before
			}
		})
	}
	if err := opening.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, p := range pairs {
		eventually(t, "three vote", func() bool { return p.voters() == 3 && p.leader("default") != nil })
	}
	time.Sleep(15 * time.Second) // connections, first snapshots
	const over = 30 * time.Second
	leaders := make(map[*pair]*pairNode)
	for _, p := range pairs {
		leaders[p] = p.leader("default")
	}
	before := cpuOf(t, cmd.Process.Pid)
	time.Sleep(over)
	used := cpuOf(t, cmd.Process.Pid) - before
	moved := 0
	for p, l := range leaders {
		if p.leader("default") != l {
			moved++
		}
	}
	var st api.WitnessStatus
	if err := client.Call(context.Background(), api.PathWitnessList, struct{}{}, &st); err != nil {
		t.Fatal(err)
	}
	var disk int64
	for _, c := range st.Clusters {
		disk += c.Disk
	}
	result := map[string]any{
		"clusters": count, "heartbeat_ms": heartbeat.Milliseconds(), "cpu_percent": 100 * used.Seconds() / over.Seconds(),
		"memory": memoryOf(t, cmd.Process.Pid), "disk_mib": float64(disk) / (1 << 20), "changes_of_leader": moved, "threads": threadsOf(cmd.Process.Pid),
	}
	b, err := json.Marshal(result)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println(string(b))
	if profile := os.Getenv("RAFTVIP_WITNESS_HOLD"); profile != "" {
		d, _ := time.ParseDuration(profile)
		fmt.Println("pid", cmd.Process.Pid)
		time.Sleep(d)
	}
}

// cpuOf is the processor time that a process has had (proc_pid_schedstat, all threads).
func cpuOf(t *testing.T, pid int) time.Duration {
	t.Helper()
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil {
		t.Fatal(err)
	}
	var sum time.Duration
	for _, task := range tasks {
		b, err := os.ReadFile(task)
		if err != nil {
			continue // it has ended
		}
		ns, err := strconv.ParseInt(strings.Fields(string(b))[0], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += time.Duration(ns)
	}
	return sum
}

// memoryOf is what a process has of the machine's memory, in MiB (proc_pid_status(5)).
func memoryOf(t *testing.T, pid int) map[string]float64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string]float64)
	for _, line := range strings.Split(string(b), "\n") {
		f := strings.Fields(line)
		if len(f) == 3 && (f[0] == "VmRSS:" || f[0] == "RssAnon:" || f[0] == "RssFile:") {
			kib, _ := strconv.ParseFloat(f[1], 64)
			out[strings.TrimSuffix(f[0], ":")] = kib / 1024
		}
	}
	return out
}

func threadsOf(pid int) int {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	return len(tasks)
}
