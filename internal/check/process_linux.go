package check

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// pollInterval is how often /proc is scanned when process events are unavailable.
	pollInterval = time.Second
	// answerTime is how long the kernel has to acknowledge the subscription.
	answerTime = time.Second
	// maxComm is the length that the kernel keeps of a process's name (proc(5), comm).
	maxComm = 15
)

// KernelProcesses is the kernel's ProcessSource. The process connector (cn_proc) reports each start
// and exit, but only in the initial network and PID namespaces and with CAP_NET_ADMIN. Elsewhere
// /proc is scanned each second. The zero value is ready.
type KernelProcesses struct{}

// Watch implements ProcessSource.
func (KernelProcesses) Watch(ctx context.Context, p *config.Process, report func(count int)) error {
	w, err := scanProcesses(p, report) // the answer of the kernel can take a while
	if err != nil {
		return err
	}
	return w.run(ctx, func() (processStream, error) { return listenToProcesses(ctx) })
}

// scanProcesses returns a watch that has reported its first count.
func scanProcesses(p *config.Process, report func(count int)) (*processWatch, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, fmt.Errorf("count processes: %w", err)
	}
	w := &processWatch{fs: fs, block: p, last: -1, report: report}
	return w, w.scan()
}

// A processStream is one subscription to process events.
type processStream interface {
	receive() ([]processEvent, error)
	close()
}

// run follows the processes until ctx ends. After an overflow it subscribes again, because the old
// socket still holds events that must not be applied to a newer scan.
func (w *processWatch) run(ctx context.Context, subscribe func() (processStream, error)) error {
	for ctx.Err() == nil {
		events, err := subscribe()
		switch {
		case err == nil:
			err = w.follow(events)
			events.close()
		case errors.Is(err, unix.ENOBUFS):
			err = w.scan()
		default:
			return w.poll(ctx)
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) && ctx.Err() == nil {
			return fmt.Errorf("follow processes: %w", err)
		}
	}
	return nil
}

// poll scans the processes at intervals until ctx ends.
func (w *processWatch) poll(ctx context.Context) error {
	for {
		if err := w.scan(); err != nil {
			return err
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return nil
		}
	}
}

// A processWatch knows the processes that a block describes.
type processWatch struct {
	fs     procfs.FS
	block  *config.Process
	pids   map[int]bool
	last   int // the number that was reported; -1: none was
	report func(count int)
}

// scan looks at all processes.
func (w *processWatch) scan() error {
	all, err := w.fs.AllProcs()
	if err != nil {
		return fmt.Errorf("count processes: %w", err)
	}
	w.pids = make(map[int]bool)
	for _, p := range all {
		w.inspect(p.PID)
	}
	w.reportCount()
	return nil
}

func (w *processWatch) reportCount() {
	if n := len(w.pids); n != w.last {
		w.last = n
		w.report(n)
	}
}

// follow keeps the number up to date until the events end, and says why they did.
func (w *processWatch) follow(events processStream) error {
	// Subscribed first, so that no process falls between the two.
	if err := w.scan(); err != nil {
		return err
	}
	for {
		all, err := events.receive()
		if err != nil {
			return err
		}
		for _, e := range all {
			if e.ended {
				delete(w.pids, e.pid)
			} else {
				w.inspect(e.pid)
			}
			w.reportCount()
		}
	}
}

// inspect checks whether a process matches the block. A process that has exited or is a zombie does
// not match.
func (w *processWatch) inspect(pid int) {
	delete(w.pids, pid)
	p, err := w.fs.Proc(pid)
	if err != nil {
		return
	}
	var comm string
	var argv []string
	if w.block.FullCommand {
		argv, err = p.CmdLine()
	} else {
		comm, err = p.Comm()
	}
	if err != nil || !describes(w.block, comm, argv) {
		return
	}
	if stat, err := p.Stat(); err == nil && stat.State != "Z" && stat.State != "X" {
		w.pids[pid] = true
	}
}

// describes tells whether a block means the process with that name and command line.
func describes(block *config.Process, comm string, argv []string) bool {
	if !block.FullCommand {
		return comm == block.Command[:min(len(block.Command), maxComm)]
	}
	if len(argv) == 0 || argv[0] != block.Command {
		return false
	}
	args, want := argv[1:], block.Params
	switch block.ParamMatch {
	case config.MatchExact:
		return slices.Equal(args, want)
	case config.MatchPartial:
		return len(args) >= len(want) && slices.Equal(args[:len(want)], want)
	case config.MatchInitial:
		last := len(want) - 1
		return len(args) > last && slices.Equal(args[:last], want[:last]) && strings.HasPrefix(args[last], want[last])
	}
	return true
}

// processEvents are the messages of the process connector (linux/cn_proc.h).
type processEvents struct {
	conn *netlink.Conn
	stop func() bool
}

// A processEvent says that a process has begun, or become another program, or ended.
type processEvent struct {
	pid   int
	ended bool
}

// Of linux/connector.h and linux/cn_proc.h: the address of the process connector, what it
// can be asked for, and the events that matter here.
const (
	cnIdxProc, cnValProc = 1, 1
	cnHeader             = 20 // bytes of struct cn_msg
	procHeader           = 16 // bytes of struct proc_event before event_data
	procListen           = 1
	procIgnore           = 2

	procNone = 0 // the answer to a request
	procFork = 0x1
	procExec = 0x2
	procComm = 0x200
	procExit = 0x80000000
)

// listenToProcesses subscribes to the process connector until ctx ends. In a container the kernel
// may accept the request and ignore it, so an acknowledgement is required.
func listenToProcesses(ctx context.Context) (*processEvents, error) {
	conn, err := netlink.Dial(unix.NETLINK_CONNECTOR, &netlink.Config{Groups: cnIdxProc})
	if err != nil {
		return nil, fmt.Errorf("process connector: %w", err)
	}
	e := &processEvents{conn: conn}
	_ = conn.SetReadBuffer(1 << 20) // a smaller buffer loses more events, which forces a scan of /proc
	if err := e.subscribe(); err != nil {
		conn.Close()
		return nil, fmt.Errorf("process connector: %w", err)
	}
	e.stop = context.AfterFunc(ctx, func() { conn.SetReadDeadline(time.Unix(1, 0)) })
	return e, nil
}

func (e *processEvents) subscribe() error {
	if err := e.request(procListen); err != nil {
		return err
	}
	if err := e.conn.SetReadDeadline(time.Now().Add(answerTime)); err != nil {
		return err
	}
	for {
		messages, err := e.conn.Receive()
		if err != nil {
			return err
		}
		for _, m := range messages {
			if len(m.Data) < cnHeader+procHeader+4 || binary.NativeEndian.Uint32(m.Data[cnHeader:]) != procNone || binary.NativeEndian.Uint32(m.Data[12:]) != requestID()+1 {
				continue // the reply to another listener's request
			}
			if errno := binary.NativeEndian.Uint32(m.Data[cnHeader+procHeader:]); errno != 0 {
				return unix.Errno(errno)
			}
			return e.conn.SetReadDeadline(time.Time{})
		}
	}
}

// requestID is the ack field of a request. The reply, which all listeners receive, has that value
// plus one. Events have an ack of 0.
func requestID() uint32 { return uint32(os.Getpid()) }

// request sends a struct cn_msg with an operation.
func (e *processEvents) request(operation uint32) error {
	order := binary.NativeEndian
	data := make([]byte, cnHeader+4)
	order.PutUint32(data, cnIdxProc)
	order.PutUint32(data[4:], cnValProc)
	order.PutUint32(data[12:], requestID())
	order.PutUint16(data[16:], 4)
	order.PutUint32(data[cnHeader:], operation)
	_, err := e.conn.Send(netlink.Message{Header: netlink.Header{Type: netlink.Done}, Data: data})
	return err
}

func (e *processEvents) close() {
	e.stop()
	_ = e.request(procIgnore) // older kernels go on counting a listener that has just gone
	e.conn.Close()
}

// receive waits for events.
func (e *processEvents) receive() ([]processEvent, error) {
	messages, err := e.conn.Receive()
	if err != nil {
		return nil, err
	}
	var all []processEvent
	for _, m := range messages {
		if event, ok := parseProcessEvent(m.Data); ok {
			all = append(all, event)
		}
	}
	return all, nil
}

// parseProcessEvent reads a struct cn_msg with a struct proc_event. It is not ok if the
// event is of a thread, or of another kind.
func parseProcessEvent(data []byte) (event processEvent, ok bool) {
	if len(data) < cnHeader+procHeader+16 {
		return processEvent{}, false
	}
	what, body := binary.NativeEndian.Uint32(data[cnHeader:]), data[cnHeader+procHeader:]
	if what == procFork {
		body = body[8:] // the parent
	}
	switch what {
	case procFork, procExec, procComm, procExit:
		pid, group := binary.NativeEndian.Uint32(body), binary.NativeEndian.Uint32(body[4:])
		return processEvent{pid: int(pid), ended: what == procExit}, pid == group
	}
	return processEvent{}, false
}
