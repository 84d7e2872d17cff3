package script

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/syserr"
)

// A daemon in a sandbox has its scripts started by the script service, which runs outside of it.
// Each run is one connection. The daemon sends one byte with the three standard streams attached,
// a spawnRequest, and then the number of each signal to deliver; the service answers with one
// spawnResult. For a command that outlives the daemon, one with only the PID precedes it.
// Everything else about a run stays with the daemon.

// EnvScriptSocket names the socket of the script service. Without it scripts are the daemon's children.
const EnvScriptSocket = "RAFTVIP_SCRIPT_SOCKET"

const (
	// spawnVersion is the first byte of a connection.
	spawnVersion = 1
	// serviceWithin is how long a run waits for a script service that is restarting. serviceRetry
	// is the pause between attempts.
	serviceWithin = 3 * time.Second
	serviceRetry  = 20 * time.Millisecond
)

// errServiceEnded says that the result of a run was lost, which tells nothing about what it checks.
var errServiceEnded = errors.New("raftvip-scripts.service ended during the run")

// A spawnRequest carries strings as bytes, because JSON would alter invalid UTF-8.
type spawnRequest struct {
	Path       []byte
	Args, Env  [][]byte
	Credential *syscall.Credential
	Umask      Umask
	Outlives   bool
}

type spawnResult struct {
	// Errno is why the program could not be started, or 0: then it has ended with Status.
	Errno  syscall.Errno
	Status syscall.WaitStatus
	PID    int
}

func convertAll[To, From string | []byte](all []From) []To {
	out := make([]To, len(all))
	for i, one := range all {
		out[i] = To(one)
	}
	return out
}

// spawnRemote is like spawn, but starts the command through the script service.
func (r *Executor) spawnRemote(cmd *exec.Cmd, umask Umask, p *execProcess) (waitFunc, error) {
	conn, err := r.dialService(p)
	if err != nil {
		return nil, err
	}
	p.tail.replace("")
	if err := sendRequest(conn, cmd, umask); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%w: %w", errServiceEnded, err)
	}
	p.started(func(sig syscall.Signal) {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		_ = json.NewEncoder(conn).Encode(sig) // a lost connection ends the run anyway
	})
	return func() (syscall.WaitStatus, error) {
		defer conn.Close()
		var result spawnResult
		read := make(chan error, 1)
		go func() {
			in := json.NewDecoder(conn)
			err := in.Decode(&result)
			if err == nil && result.PID != 0 {
				p.pid.Store(int64(result.PID))
				err = in.Decode(&result)
			}
			read <- err
		}()
		select {
		case <-r.stopped:
			conn.Close()
			<-read
			return 0, errStopped
		case err := <-read:
			if err != nil {
				return 0, errServiceEnded
			}
		}
		if result.Errno != 0 {
			return 0, startError(cmd.Path, result.Errno)
		}
		return result.Status, nil
	}, nil
}

// dialService connects to the script service. It stops trying when the run is signalled, because a
// cancelled hook must not start later.
func (r *Executor) dialService(p *execProcess) (*net.UnixConn, error) {
	for end := time.Now().Add(serviceWithin); ; time.Sleep(serviceRetry) {
		select {
		case <-r.stopped:
			return nil, errStopped
		default:
		}
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: r.service, Net: "unix"})
		switch {
		case err == nil, syserr.ResourceExhausted(err):
			return conn, err
		case p.signalled(), time.Now().After(end):
			return nil, fmt.Errorf("raftvip-scripts.service does not answer: %v", err)
		}
		p.tail.replace("waiting for raftvip-scripts.service") // shown if the run times out meanwhile
	}
}

func sendRequest(conn *net.UnixConn, cmd *exec.Cmd, umask Umask) error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	var fds []int
	for _, stream := range []any{cmd.Stdin, cmd.Stdout, cmd.Stderr} {
		f, ok := stream.(*os.File)
		if !ok {
			f = null
		}
		fds = append(fds, int(f.Fd()))
	}
	if _, _, err := conn.WriteMsgUnix([]byte{spawnVersion}, unix.UnixRights(fds...), nil); err != nil {
		return err
	}
	return json.NewEncoder(conn).Encode(spawnRequest{
		Path: []byte(cmd.Path), Args: convertAll[[]byte](cmd.Args), Env: convertAll[[]byte](cmd.Env), Credential: cmd.SysProcAttr.Credential, Umask: umask,
		Outlives: outlives(cmd),
	})
}
