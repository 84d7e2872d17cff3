package script

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/syserr"
)

// ServeScripts runs the script service on the socket at path until ctx ends, and then kills the
// scripts that still run, except those with Command.Outlives. It accepts requests only from processes of its own user. ready is called
// once the socket listens.
func ServeScripts(ctx context.Context, path string, ready func()) error {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // left by a crash; a failure shows below
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return fmt.Errorf("serve scripts: %w", err)
	}
	var runs sync.WaitGroup
	defer runs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	runs.Go(func() { <-ctx.Done(); ln.Close() })
	r := NewExecutor()
	runs.Go(func() { r.Serve(ctx) })
	ready()
	for {
		conn, err := ln.AcceptUnix()
		switch {
		case err == nil:
			runs.Go(func() { r.serveRun(ctx, conn) })
		case ctx.Err() != nil:
			return nil
		case syserr.ResourceExhausted(err):
			time.Sleep(serviceRetry)
		default:
			return fmt.Errorf("serve scripts: %w", err)
		}
	}
}

// serveRun carries out the run of one connection.
func (r *Executor) serveRun(ctx context.Context, conn *net.UnixConn) {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	defer conn.Close()
	p := &execProcess{}
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var result spawnResult
	in := json.NewDecoder(conn)
	child, wait, err := r.spawnRequested(conn, in, p)
	if err == nil {
		if outlives(child) {
			wait = unless(ctx.Done(), wait)
			_ = json.NewEncoder(conn).Encode(spawnResult{PID: child.Process.Pid}) // a failure means that the daemon is gone
		} else {
			defer context.AfterFunc(ctx, func() { p.Signal(syscall.SIGKILL) })()
		}
		relaying.Go(func() {
			for sig := syscall.Signal(0); in.Decode(&sig) == nil; {
				p.Signal(sig)
			}
			// This matches the parent-death signal that a child of the daemon would get. It does
			// not affect a script that has ended, or processes that the script left running.
			if !outlives(child) && ctx.Err() == nil {
				_ = child.Process.Signal(syscall.SIGTERM)
			}
		})
		result.Status, err = wait()
	}
	if err != nil && !errors.As(err, &result.Errno) {
		result.Errno = syscall.EPROTO
	}
	if ctx.Err() == nil { // a script killed by the service's shutdown has not failed
		_ = json.NewEncoder(conn).Encode(result) // a failure means that the daemon is gone
	}
}

func (r *Executor) spawnRequested(conn *net.UnixConn, in *json.Decoder, p *execProcess) (*exec.Cmd, waitFunc, error) {
	if !sameUser(conn) {
		return nil, nil, syscall.EACCES
	}
	streams, err := receiveStreams(conn)
	for _, f := range streams {
		defer f.Close()
	}
	if err != nil {
		return nil, nil, err
	}
	var req spawnRequest
	if err := in.Decode(&req); err != nil {
		return nil, nil, err
	}
	cmd := scriptCmd(string(req.Path), convertAll[string](req.Args), convertAll[string](req.Env), req.Credential)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = streams[0], streams[1], streams[2]
	setOutlives(cmd, req.Outlives)
	wait, err := r.spawn(cmd, req.Umask, p)
	return cmd, wait, err
}

func sameUser(conn *net.UnixConn) (same bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		same = err == nil && int(cred.Uid) == os.Geteuid()
	})
	return err == nil && same
}

// receiveStreams reads the first byte of a connection. The caller closes the streams, also with
// an error.
func receiveStreams(conn *net.UnixConn) (streams []*os.File, err error) {
	const count, fdSize = 3, 4
	version, control := make([]byte, 1), make([]byte, unix.CmsgSpace(count*fdSize))
	_, n, flags, _, err := conn.ReadMsgUnix(version, control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m) // other kinds of message hold none
		for _, fd := range fds {
			streams = append(streams, os.NewFile(uintptr(fd), "stream"))
		}
	}
	switch {
	case flags&unix.MSG_CTRUNC != 0:
		return streams, syscall.EMFILE
	case version[0] != spawnVersion || len(streams) != count:
		return streams, syscall.EPROTO
	}
	return streams, err
}
