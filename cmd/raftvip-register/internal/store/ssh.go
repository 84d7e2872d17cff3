package store

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/semaphore"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/redial"
	"github.com/raftvip/raftvip/internal/wait"
)

// idlePatience is the extra time that a keepalive may take while no request waits for it.
const idlePatience = 2 * time.Second

// An sshStore keeps one connection to an SFTP server.
type sshStore struct {
	at      register.Location
	local   register.Local
	dialing *semaphore.Weighted
	dialer  redial.Dialer
	refusal refusal // guarded by dialing
	scratch scratch
	last    atomic.Pointer[login] // of the last handshake
	current atomic.Pointer[sshConn]
	// background has the goroutines that end when their connection is closed.
	background sync.WaitGroup
}

type sshConn struct {
	*ssh.Client
	cells *remoteCells
	rtt   time.Duration
}

func newSSH(at register.Location, local register.Local) *sshStore {
	return &sshStore{at: at, local: local, dialing: semaphore.NewWeighted(1)}
}

// Run implements register.Store.
func (s *sshStore) Run(ctx context.Context) error {
	redial.Keep(ctx, func(ctx context.Context) error {
		_, err := s.connection(ctx, idlePatience)
		return err
	})
	if c := s.current.Load(); c != nil {
		c.Close()
	}
	s.background.Wait()
	return nil
}

// Create implements register.Store.
func (s *sshStore) Create(ctx context.Context, cell, value string) (created bool, err error) {
	err = s.use(ctx, func(cells *remoteCells) (err error) {
		if created, err = cells.create(fileName(cell), value); created {
			if old, ok := s.scratch.replaced(cell); ok {
				cells.later(func() { cells.files.Remove(path.Join(cells.dir, old)) })
			}
		}
		return err
	})
	return created, err
}

// Read implements register.Store.
func (s *sshStore) Read(ctx context.Context, cell string) (value string, found bool, err error) {
	err = s.use(ctx, func(cells *remoteCells) (err error) {
		value, found, err = cells.read(fileName(cell))
		return err
	})
	return value, found, err
}

func (s *sshStore) use(ctx context.Context, do func(*remoteCells) error) error {
	c, err := s.connection(ctx, 0)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := do(c.cells); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// connection returns a connection that has just answered.
func (s *sshStore) connection(ctx context.Context, extra time.Duration) (*sshConn, error) {
	c := s.current.Load()
	if c == nil {
		return s.replace(ctx, nil)
	}
	return redial.Hedge(ctx, redial.Patience(c.rtt)+extra,
		func(ctx context.Context) (*sshConn, error) { return c, s.keepalive(ctx, c) },
		func(ctx context.Context) (*sshConn, error) { return s.replace(ctx, c) })
}

func (s *sshStore) keepalive(ctx context.Context, c *sshConn) error {
	answered := make(chan error, 1)
	s.background.Go(func() {
		_, _, err := c.SendRequest("keepalive@openssh.com", true, nil)
		answered <- err
	})
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		c.Close()
		return context.Cause(ctx)
	}
}

// replace returns a connection other than old. Concurrent callers share it.
func (s *sshStore) replace(ctx context.Context, old *sshConn) (*sshConn, error) {
	if s.dialing.Acquire(ctx, 1) != nil {
		return nil, context.Cause(ctx)
	}
	defer s.dialing.Release(1)
	if c := s.current.Load(); c != old {
		return c, nil
	}
	c, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	s.current.Store(c)
	if old != nil {
		old.Close()
	}
	return c, nil
}

func (s *sshStore) dial(ctx context.Context) (*sshConn, error) {
	l := newLogin(s.at, s.local)
	if err := cmp.Or(l.readKeys(), l.readPins()); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.refusal.stands(began, l.files, wait.IsUrgent(ctx)); err != nil {
		return nil, err
	}
	tcp, err := s.dialer.DialContext(ctx, "tcp", l.address)
	if err != nil {
		return nil, err
	}
	c := &sshConn{rtt: time.Since(began)}
	stop := context.AfterFunc(ctx, func() { tcp.Close() })
	greeted := &greeted{Conn: tcp}
	err = s.handshake(c, greeted, l)
	if l.dropbear = greeted.dropbear.Load(); l.hostKey != nil {
		s.last.Store(l)
	}
	if !stop() {
		err = l.explain(context.Cause(ctx))
	} else if err == nil {
		s.refusal = refusal{}
	} else if l.hostKey != nil && c.Client == nil { // the server works, and one side has refused the other's key
		s.refusal.record(time.Now(), wait.IsUrgent(ctx), err)
	}
	if err != nil {
		tcp.Close()
		return nil, err
	}
	return c, nil
}

// A greeted connection notes the server's name, which the library reveals only after a login.
type greeted struct {
	net.Conn
	head     []byte
	dropbear atomic.Bool
}

func (g *greeted) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if len(g.head) < 32 {
		g.head = append(g.head, p[:n]...)
		g.dropbear.Store(bytes.HasPrefix(g.head, []byte("SSH-2.0-dropbear")))
	}
	return n, err
}

func (s *sshStore) handshake(c *sshConn, tcp net.Conn, l *login) error {
	conn, channels, requests, err := ssh.NewClientConn(tcp, l.address, &l.config)
	if err != nil {
		return l.explain(err)
	}
	c.Client = ssh.NewClient(conn, channels, requests)
	files, err := sftp.NewClient(c.Client)
	if err != nil {
		return fmt.Errorf("start SFTP on %s: %w; enable SFTP for %s there, for which Dropbear needs OpenSSH's sftp-server", l.address, err, s.at.User)
	}
	s.background.Go(func() {
		_ = files.Wait() // for whatever reason SFTP has ended, the connection is useless
		c.Close()
	})
	for _, name := range []string{"hardlink@openssh.com", "fsync@openssh.com"} {
		if _, ok := files.HasExtension(name); !ok {
			return fmt.Errorf("the SFTP server on %s lacks the extension %s; use a host with OpenSSH 6.5 or later", l.address, name)
		}
	}
	// SFTP resolves a relative path in the home directory.
	dir := strings.TrimPrefix(path.Join("/", s.at.Path, cellDirectory), "/~/")
	c.cells = &remoteCells{files: files, dir: dir, later: s.background.Go}
	return nil
}
