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
)

const (
	// maxLines is how many lines wait for a reader beside those that the FIFO itself holds.
	// When there are more the oldest are lost.
	maxLines = 1024
	// lastLines is how long those of the end may take, and the script that reads them.
	lastLines = time.Second
)

// A pipe writes a FIFO. Whoever reads it, or does not, holds up nobody.
type pipe struct {
	file   config.FIFO
	global config.Global
	log    *slog.Logger
	lines  chan string
	lost   bool // lines; of who calls write
	// anew: whoever reads is to be told again what everything is.
	anew  atomic.Bool
	ended sync.WaitGroup
	// closing ends when no more lines come.
	closing context.Context
	closes  context.CancelFunc
}

// followPipes opens and closes FIFOs as the file says. One that is the same stays open.
func (h *Hooks) followPipes(ctx context.Context, file *config.Config) {
	var keep []*pipe
	for _, p := range h.pipes {
		same := false
		for _, f := range file.FIFOs {
			same = same || p.is(*f)
		}
		if !same {
			p.close()
			continue
		}
		keep = append(keep, p)
		if p.anew.Swap(false) {
			h.tellStates(p)
		}
	}
	for _, f := range file.FIFOs {
		found := false
		for _, p := range keep {
			found = found || p.is(*f)
		}
		if found {
			continue
		}
		p := &pipe{file: *f, global: file.Global, log: h.Log.With("fifo", f.Path), lines: make(chan string, maxLines)}
		p.closing, p.closes = context.WithCancel(ctx)
		h.tellStates(p)
		p.ended.Go(func() { p.run(ctx, h) })
		keep = append(keep, p)
	}
	h.pipes = keep
}

// is tells whether a FIFO is this one, wherever in the file it is written.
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

// tellStates writes what everything is now, for a reader that is new.
func (h *Hooks) tellStates(to *pipe) {
	for _, s := range slices.SortedFunc(maps.Keys(h.known), compareSubjects) {
		if p := h.known[s]; p.State != Unknown {
			to.write(Event{p.Subject, string(p.State), p.Priority}.Line())
		}
	}
}

// write hands a line over. If nobody reads the oldest one is lost: what counts is what is
// now.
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

// close has the lines that wait written, and removes the FIFO.
func (p *pipe) close() {
	p.closes()
	p.ended.Wait()
}

// run writes what comes until the FIFO is closed.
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
		os.Remove(p.file.Path)
		f.Close() // whoever reads sees the end, after the last line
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

// open makes the FIFO and opens it, or tries to until it is closed.
func (p *pipe) open() *os.File {
	for told := ""; ; {
		f, err := p.make()
		if err == nil {
			return f
		}
		if told != err.Error() {
			told = err.Error()
			p.log.Error("cannot write the FIFO, trying again", "error", err)
		}
		select {
		case <-time.After(time.Second):
		case <-p.closing.Done():
			return nil
		}
	}
}

func (p *pipe) make() (*os.File, error) {
	if err := unix.Mkfifo(p.file.Path, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("make FIFO: %w", err)
	}
	// For both, so that it opens without a reader, and is not a broken pipe when one goes.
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

// read keeps the script running that reads the FIFO, and tells it anew what is when it has
// been started again: it may have lost what it had read.
func (p *pipe) read(ctx context.Context, h *Hooks) {
	s := p.file.Script
	pause := firstPause
	for {
		entry := api.Hook{Hook: s.Keyword, At: time.Now().Round(0), Running: true}
		h.record.ran(entry)
		begun := time.Now()
		r := h.Runner.Run(ctx, script.Command{
			Argv: append(s.Argv[:len(s.Argv):len(s.Argv)], p.file.Path), User: s.User, Group: s.Group, Policy: p.global.ScriptPolicy(),
		})
		entry.Running, entry.Took = false, time.Since(begun).Seconds()
		entry.Exited, entry.Status, entry.Result, entry.Output = r.Exited, r.Status, r.Text, lastLine(r.Output)
		h.record.ran(entry)
		if ctx.Err() != nil || p.closing.Err() != nil {
			return
		}
		if time.Since(begun) > lastPause {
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
		pause = min(2*pause, lastPause)
		p.anew.Store(true)
		h.Look()
	}
}
