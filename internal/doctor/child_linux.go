package doctor

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/raftvip/raftvip/internal/sys/sched"
)

// ChildCommand is the hidden command of raftvip that calls RunChild.
const ChildCommand = "examine-host"

const (
	// After rulesWithin, a child answers without the firewall's rules. After childWithin it is killed.
	rulesWithin = 10 * time.Second
	childWithin = rulesWithin + 2*time.Second
	// GatherWithin is the longest time that Child.Gather takes.
	GatherWithin = childWithin + fsyncPatience

	maxAnswer, maxComplaint = 16 << 20, 1 << 10
)

// A Child gathers facts in a process of ordinary priority. The host's tables can take seconds to read, and at
// the daemon's real-time priority that would stall the service and the heartbeats.
type Child struct {
	turn chan struct{} // full while a process runs
}

// NewChild returns a Child for a program that has the ChildCommand.
func NewChild() *Child { return &Child{turn: make(chan struct{}, 1)} }

// Gather is the function Gather. Concurrent calls take turns.
func (c *Child) Gather(ctx context.Context, s Subject) (Facts, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, childWithin, fmt.Errorf("not finished within %v", childWithin))
	defer cancel()
	f, err := c.run(ctx, s)
	if err != nil {
		return Facts{}, fmt.Errorf("examine the host in a child process: %w", err)
	}
	f.testDisk(s) // here, because a child that waits for a hung disk cannot be killed
	f.readPriority()
	return f, nil
}

// readPriority compares the priority of this process, the daemon, with the one that its environment asks for.
func (f *Facts) readPriority() {
	wanted, _ := sched.FromEnv(os.Getenv) // the daemon does not start with a bad value
	if got, err := sched.Current(); err == nil && wanted.RealTime != 0 && got.RealTime == 0 {
		f.RealTimeRefused, f.Nice = true, got.Nice
	}
}

func (c *Child) run(ctx context.Context, s Subject) (f Facts, _ error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return f, context.Cause(ctx)
	}
	request, err := json.Marshal(s)
	if err != nil {
		return f, err
	}
	// This path leads to the running program, also after an upgrade has replaced its file.
	cmd := exec.CommandContext(ctx, "/proc/self/exe", ChildCommand)
	answer, complaint := &cappedBuffer{room: maxAnswer}, &cappedBuffer{room: maxComplaint}
	cmd.Args[0], cmd.Env = os.Args[0], []string{} // the child must not get NOTIFY_SOCKET or the drivers' credentials
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(request), answer, complaint
	switch err := cmd.Run(); {
	case ctx.Err() != nil:
		return f, context.Cause(ctx)
	case err != nil:
		return f, fmt.Errorf("%w: %s", err, bytes.TrimSpace(complaint.data))
	}
	if err := json.Unmarshal(answer.data, &f); err != nil {
		return f, fmt.Errorf("read its answer: %w", err)
	}
	return f, nil
}

// A cappedBuffer drops what it has no room for.
type cappedBuffer struct {
	data []byte
	room int
}

func (b *cappedBuffer) Write(p []byte) (int, error) {
	kept := min(len(p), b.room)
	b.data, b.room = append(b.data, p[:kept]...), b.room-kept
	return len(p), nil
}

// RunChild gives up the priority that this process has inherited, reads a Subject, and writes its Facts.
func RunChild(in io.Reader, out io.Writer) error {
	if err := sched.AllOrdinary(); err != nil {
		return err
	}
	// The daemon's protection from the OOM killer is inherited too. If it cannot be dropped, the facts are still good.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0)
	s := Subject{deadline: time.Now().Add(rulesWithin)}
	if err := json.NewDecoder(in).Decode(&s); err != nil {
		return fmt.Errorf("read the daemon's request: %w", err)
	}
	f, err := gatherTables(s)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(f)
}
