package hook

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// maxLines is how many lines are queued in addition to the FIFO's own buffer. Beyond that, the
	// oldest lines are dropped.
	maxLines = 1024
	// lastLines is how long closing waits for the final lines and for the script that reads them.
	lastLines = time.Second
)

// A pipe writes to a FIFO. A slow or missing reader never blocks the caller.
type pipe struct {
	file   config.FIFO
	global config.Global
	log    *slog.Logger
	lines  chan string
	lost   bool // lines were dropped; used only by the caller of write
	// resend requests that all current states be written again for the reader.
	resend atomic.Bool
	ended  sync.WaitGroup
	// closing ends when no more lines come.
	closing context.Context
	closes  context.CancelFunc
}

// followPipes opens and closes FIFOs to match the configuration. An unchanged FIFO stays open.
func (h *Hooks) followPipes(ctx context.Context, file *config.Config) {
	var keep []*pipe
	for _, p := range h.pipes {
		if !slices.ContainsFunc(file.FIFOs, func(f *config.FIFO) bool { return p.is(*f) }) {
			p.close()
			continue
		}
		keep = append(keep, p)
		if p.resend.Swap(false) {
			h.writeStates(p)
		}
	}
	for _, f := range file.FIFOs {
		if slices.ContainsFunc(keep, func(p *pipe) bool { return p.is(*f) }) {
			continue
		}
		p := &pipe{file: *f, global: file.Global, log: h.Log.With("fifo", f.Path), lines: make(chan string, maxLines)}
		p.closing, p.closes = context.WithCancel(ctx)
		h.writeStates(p)
		p.ended.Go(func() { p.run(ctx, h) })
		keep = append(keep, p)
	}
	h.pipes = keep
}

// is reports whether a configured FIFO equals this one, ignoring its position in the file.
func (p *pipe) is(f config.FIFO) bool {
	mine := p.file
	mine.Pos, f.Pos = config.Pos{}, config.Pos{}
	if mine.Script != nil && f.Script != nil {
		a, b := *mine.Script, *f.Script
		a.Pos, b.Pos = config.Pos{}, config.Pos{}
		mine.Script, f.Script = &a, &b
	}
	return reflect.DeepEqual(mine, f)
}

// writeStates writes the current state of every subject, for a new reader.
func (h *Hooks) writeStates(to *pipe) {
	for _, s := range slices.SortedFunc(maps.Keys(h.known), compareSubjects) {
		if p := h.known[s]; p.State != Unknown {
			to.write(Event{p.Subject, string(p.State), p.Priority}.Line())
		}
	}
}

// write queues a line. If the queue is full it drops the oldest line, because the current state
// matters most.
func (p *pipe) write(line string) {
	for {
		select {
		case p.lines <- line:
			p.lost = p.lost && len(p.lines) > maxLines/2
			return
		default:
		}
		select {
		case <-p.lines:
			if !p.lost {
				p.lost = true
				p.log.Warn("the FIFO is not being read: dropping the oldest lines")
			}
		default: // one has been written meanwhile
		}
	}
}

// close flushes the queued lines and removes the FIFO.
func (p *pipe) close() {
	p.closes()
	p.ended.Wait()
}

// run writes queued lines until the FIFO is closed.
func (p *pipe) run(ctx context.Context, h *Hooks) {
	f := p.open()
	if f == nil {
		return
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var reader sync.WaitGroup
	defer reader.Wait()
	if p.file.Script != nil {
		reader.Go(func() { p.read(reading, h) })
	}
	defer func() {
		if !h.relieved.Load() { // otherwise the successor writes to it
			os.Remove(p.file.Path)
		}
		f.Close() // the reader gets EOF after the last line
		time.AfterFunc(lastLines, stop)
	}()
	defer context.AfterFunc(p.closing, func() { _ = f.SetWriteDeadline(time.Now().Add(lastLines)) })()
	for {
		select {
		case line := <-p.lines:
			if _, err := f.WriteString(line); err != nil {
				p.log.Warn("closing the FIFO with unread lines", "error", err)
				return
			}
		case <-p.closing.Done():
			if len(p.lines) == 0 {
				return
			}
		}
	}
}

// open creates and opens the FIFO, retrying until the pipe is closed.
func (p *pipe) open() *os.File {
	for logged := ""; ; {
		f, err := p.make()
		if err == nil {
			return f
		}
		if logged != err.Error() {
			logged = err.Error()
			p.log.Error("cannot write the FIFO, trying again", "error", err)
		}
		if wait.Sleep(p.closing, time.Second) != nil {
			return nil
		}
	}
}

func (p *pipe) make() (*os.File, error) {
	if err := unix.Mkfifo(p.file.Path, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("make FIFO: %w", err)
	}
	// Read-write, so that the open needs no reader and writes get no EPIPE when a reader exits.
	f, err := os.OpenFile(p.file.Path, os.O_RDWR|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, fmt.Errorf("open FIFO: %w", err)
	}
	st, err := f.Stat()
	if err == nil && st.Mode()&fs.ModeNamedPipe == 0 {
		err = fmt.Errorf("%s exists and is not a FIFO", p.file.Path)
	}
	var id script.Identity
	if err == nil {
		id, err = p.global.ScriptPolicy().Identity(p.file.User, p.file.Group)
	}
	if err == nil && !id.Own {
		if err = f.Chown(id.UID, id.GID); err != nil {
			err = fmt.Errorf("give the FIFO to user %s: %w", id.User, err)
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// read keeps the FIFO's reader script running. After a restart of the script all states are written
// again, because the script may have lost them.
func (p *pipe) read(ctx context.Context, h *Hooks) {
	s := p.file.Script
	pause := firstPause
	for {
		r, took := h.record.run(ctx, h.Runner, api.Hook{Hook: s.Keyword}, script.Command{
			Argv: append(s.Argv[:len(s.Argv):len(s.Argv)], p.file.Path), User: s.User, Group: s.Group, Policy: p.global.ScriptPolicy(),
		}, nil)
		if ctx.Err() != nil || p.closing.Err() != nil {
			return
		}
		if took > lastPause {
			pause = firstPause
		}
		p.log.Warn(s.Keyword+" "+r.Text+"; it is started again", "output", r.Output, "pause", pause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		case <-p.closing.Done():
			return
		}
		pause = backoff.Next(pause, firstPause, lastPause)
		p.resend.Store(true)
		h.Wake()
	}
}
