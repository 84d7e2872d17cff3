package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// watchEvery is the pause between two questions of the live view, printEvery that between two
	// where the output is no terminal.
	watchEvery = 250 * time.Millisecond
	printEvery = time.Second
	// watchedMoves is how much of the history the live view shows.
	watchedMoves = 5
)

// A watcher is status --watch.
type watcher struct {
	client        *api.Client
	group         string // "" for all
	json, verbose bool
}

// run shows the status until it is interrupted. Only the first question has to succeed: a daemon
// that is restarted later is one of the things that people watch.
func (w watcher) run(ctx context.Context, out, talk io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if _, err := w.status(ctx); err != nil {
		return err
	}
	if f, ok := out.(*os.File); ok && !w.json && os.Getenv("TERM") != "dumb" && term.IsTerminal(int(f.Fd())) && term.IsTerminal(syscall.Stdin) {
		return w.live(ctx, f)
	}
	for ; ctx.Err() == nil; wait.Sleep(ctx, printEvery) {
		st, err := w.status(ctx)
		if err != nil {
			if ctx.Err() == nil {
				printError(talk, false, err)
			}
			continue
		}
		if !w.json {
			fmt.Fprintf(out, "--- %s\n", display.Time(time.Now()))
		}
		if err := printStatus(out, st, w.json, w.verbose); err != nil {
			return err
		}
	}
	return nil
}

func (w watcher) status(ctx context.Context) (st api.Status, err error) {
	if err := w.client.Call(ctx, api.PathStatus, struct{}{}, &st); err != nil {
		return st, err
	}
	err = judge(&st, w.group, w.json)
	return st, err
}

// nextFrame asks the daemon for one frame. An error takes the place of the status, which would
// otherwise go on naming an owner of the past.
func (w watcher) nextFrame(ctx context.Context) frame {
	var text strings.Builder
	st, err := w.status(ctx)
	if err != nil {
		printError(&text, false, err)
		return frame{"no status; trying again", styleBad, text.String(), time.Now()}
	}
	_ = printStatus(&text, st, false, w.verbose) // only JSON can fail
	var moves []api.Move
	// A daemon without a cluster has no history.
	if w.client.Call(ctx, api.PathHistory, struct{}{}, &moves) == nil && len(moves) > 0 {
		display.Each(&moves, display.LocalizeTimes)
		text.WriteString("\n")
		printHistory(&text, historyFilter{group: w.group, last: watchedMoves}.apply(moves), len(st.Groups) > 1)
	}
	return frame{string(st.Health.State), healthStyles[st.Health.State], text.String(), time.Now()}
}

var healthStyles = map[api.HealthState]string{api.Healthy: styleGood, api.Degraded: styleWarn, api.Unknown: styleBad, api.Outage: styleBad}

// live takes over the terminal until ctx ends or a key says so, and leaves it as it was.
func (w watcher) live(ctx context.Context, out *os.File) error {
	before, err := term.MakeRaw(syscall.Stdin)
	if err != nil {
		return fmt.Errorf("set up the terminal: %w", err)
	}
	defer term.Restore(syscall.Stdin, before)
	fmt.Fprint(out, enterScreen)
	defer fmt.Fprint(out, leaveScreen)
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, syscall.SIGWINCH)
	defer signal.Stop(resized)

	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	frames, keys := make(chan frame), make(chan string)
	tasks.Go(func() { defer stop(); readKeys(ctx, keys) })
	tasks.Go(func() {
		for ; ctx.Err() == nil; wait.Sleep(ctx, watchEvery) {
			select {
			case frames <- w.nextFrame(ctx):
			case <-ctx.Done():
			}
		}
	})

	s := screen{colour: os.Getenv("NO_COLOR") == ""}
	for {
		select {
		case s.frame = <-frames:
		case <-resized:
		case key := <-keys:
			if slices.Contains(quitKeys, key) {
				return nil
			}
			s.scroll(key)
		case <-ctx.Done():
			return nil
		}
		if s.width, s.height, err = term.GetSize(int(out.Fd())); err != nil || s.width == 0 {
			s.width, s.height = 80, 24 // a serial console does not tell its size
		}
		if _, err := io.WriteString(out, s.draw()); err != nil {
			return fmt.Errorf("write to the terminal: %w", err)
		}
	}
}

// readKeys sends what is typed until ctx or the input ends. It polls, because a read of a
// terminal cannot be interrupted without changing a mode that the shell shares.
func readKeys(ctx context.Context, keys chan<- string) {
	const pollMillis = 100
	buf := make([]byte, 256)
	for ctx.Err() == nil {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(syscall.Stdin), Events: unix.POLLIN}}, pollMillis); n <= 0 {
			continue // no key yet, or a signal
		}
		n, err := os.Stdin.Read(buf)
		if err != nil {
			return
		}
		for _, key := range keyPattern.FindAllString(string(buf[:n]), -1) {
			select {
			case keys <- key:
			case <-ctx.Done():
			}
		}
	}
}
