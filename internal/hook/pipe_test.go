package hook

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
)

// testTimeout bounds what a test waits for.
const testTimeout = 20 * time.Second

// A readRunner is a script that reads so many lines of the FIFO, and ends.
type readRunner struct {
	lines chan string
	each  int
}

func (r readRunner) Run(ctx context.Context, c script.Command) script.Result {
	f, err := os.Open(c.Argv[len(c.Argv)-1])
	if err != nil {
		return script.Result{Text: err.Error()}
	}
	defer f.Close()
	s := bufio.NewScanner(f)
	for range r.each {
		if !s.Scan() {
			break
		}
		r.lines <- s.Text()
	}
	return script.Result{Exited: true}
}

// openPipes has the hooks of a file that tell of one instance.
func openPipes(t *testing.T, runner Runner, fifo *config.FIFO) (h *Hooks, file *config.Config) {
	t.Helper()
	file = config.Default("lb1")
	file.FIFOs = []*config.FIFO{fifo}
	h = New(Config{Log: testutil.Logger(t, "lb1"), Runner: runner, File: func() *config.Config { return file }})
	a := Subject{Instance, "A"}
	h.known[a] = Present{Subject: a, State: Backup, Priority: 100}
	h.followPipes(t.Context(), file)
	t.Cleanup(func() {
		for _, p := range h.pipes {
			p.close()
		}
	})
	return h, file
}

func receive(t *testing.T, lines <-chan string, want ...string) {
	t.Helper()
	for _, w := range want {
		select {
		case got := <-lines:
			if got != w {
				t.Fatalf("got %q, want %q", got, w)
			}
		case <-time.After(testTimeout):
			t.Fatalf("waited too long for %q", w)
		}
	}
}

func waitFIFO(t *testing.T, path string) {
	t.Helper()
	for end := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
		st, err := os.Stat(path)
		if err == nil && st.Mode() == fs.ModeNamedPipe|0o600 {
			return
		}
		if time.Now().After(end) {
			t.Fatal(st, err)
		}
	}
}

func TestFIFOGetsStateLinesAndIsRemoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	h, file := openPipes(t, nil, &config.FIFO{Path: path})
	waitFIFO(t, path)
	// A reader that comes late has missed nothing, and one that goes holds nobody up.
	h.pipes[0].write("one\n")
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(reader); s.Scan(); {
			lines <- s.Text()
		}
	}()
	receive(t, lines, `INSTANCE "A" BACKUP 100`, "one")
	// The FIFO stays open on a reload that does not concern it.
	changed := *file
	moved := *file.FIFOs[0]
	moved.Pos.Line = 7
	changed.FIFOs = []*config.FIFO{&moved}
	h.followPipes(t.Context(), &changed)
	h.pipes[0].write("two\n")
	receive(t, lines, "two")
	h.pipes[0].write("last\n")
	followed := make(chan struct{})
	go func() { defer close(followed); h.followPipes(t.Context(), config.Default("lb1")) }()
	receive(t, lines, "last")
	if line, more := <-lines; more {
		t.Errorf("%q follows the end", line)
	}
	<-followed
	if _, err := os.Stat(path); err == nil {
		t.Error("the FIFO is left behind")
	}
}

// Nobody reads: writing goes on, and what is read in the end is the newest.
func TestFIFOWithoutReaderKeepsTheNewestLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	h, _ := openPipes(t, nil, &config.FIFO{Path: path})
	waitFIFO(t, path)
	const count = 20000
	for i := range count {
		h.pipes[0].write(fmt.Sprintf("line %d\n", i))
	}
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	last := fmt.Sprintf("line %d", count-1)
	read := 0
	for s := bufio.NewScanner(reader); s.Scan(); read++ {
		if s.Text() == last {
			break
		}
	}
	if read < maxLines || read >= count-1 {
		t.Errorf("%d lines were read", read)
	}
}

// A script that ends is started again, and told what is.
func TestFIFOScriptIsRestarted(t *testing.T) {
	r := readRunner{lines: make(chan string), each: 1}
	h, file := openPipes(t, r, &config.FIFO{Path: filepath.Join(t.TempDir(), "fifo"), Script: notify("/read", "it")})
	receive(t, r.lines, `INSTANCE "A" BACKUP 100`)
	select {
	case <-h.woken:
	case <-time.After(testTimeout):
		t.Fatal("nobody is told that the script has to be told again")
	}
	h.followPipes(t.Context(), file)
	receive(t, r.lines, `INSTANCE "A" BACKUP 100`)
}

// What is in the way of a FIFO is left alone.
func TestFileAtTheFIFOPathIsLeftAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &pipe{file: config.FIFO{Path: path}}
	if f, err := p.make(); err == nil || !strings.Contains(err.Error(), "not a FIFO") {
		t.Errorf("%v, %v", f, err)
	}
	link := path + "-link"
	if err := os.Symlink(path, link); err != nil {
		t.Fatal(err)
	}
	p.file.Path = link
	if f, err := p.make(); err == nil {
		t.Errorf("a symbolic link was followed: %v", f)
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "precious" {
		t.Errorf("%q, %v", b, err)
	}
}
