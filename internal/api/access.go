package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/state"
)

// A Role is what a caller of the control socket may do. Each includes those before it.
type Role int

const (
	// RoleNone may do nothing.
	RoleNone Role = iota
	// RoleReader may see what the metrics listener shows to anybody.
	RoleReader
	// RoleOperator may also choose which member owns the addresses.
	RoleOperator
	// RoleAdmin may do everything: it is root, or the user that the daemon runs as.
	RoleAdmin
)

func (r Role) String() string { return [...]string{"none", "reader", "operator", "admin"}[r] }

// CodeForbidden is the code of the refusal that a caller gets whose role is too low.
const CodeForbidden = "forbidden"

// DefaultSocketGroup is the Unix group whose members are operators, if the machine has it.
const DefaultSocketGroup = "raftvip"

// RoleFor returns the lowest role that may request a path. A path that is not listed here needs
// RoleAdmin, so a new request is closed by default.
//
// An operator must not be able to become root, here or on another member. That rules out every
// request that has the daemon read a file (check-config, reload), leads to the cluster secret
// (tokens, backup), or claims an address of the caller's choice (vip-add, configure).
func RoleFor(path string) Role {
	switch path {
	case PathStatus, PathHistory, PathVIPs, PathLease, PathEvents,
		"/", "/page.css", "/page.js", "/events", "/metrics", "/healthz", "/readyz":
		return RoleReader
	case PathTransfer, PathDrain, PathConnections, PathDrill, PathDoctor, PathTiebreak:
		return RoleOperator
	}
	if group, ok := strings.CutPrefix(path, "/owner/"); ok && !strings.Contains(group, "/") {
		return RoleReader
	}
	return RoleAdmin
}

// Access says which users other than admins may use a control socket. The zero value admits only
// admins.
type Access struct {
	// Operators is the ID of the group whose members are operators, nil for none.
	Operators *uint32
	// ReadAll makes every other user a reader.
	ReadAll bool
}

// NewAccess resolves the operators' group: a name, a number, or "" for DefaultSocketGroup, which need
// not exist. With an error the result is still usable, and has no operators.
func NewAccess(group string, readAll bool) (Access, error) {
	a := Access{ReadAll: readAll}
	id, err := strconv.ParseUint(group, 10, 32)
	if err != nil {
		var g *user.Group
		if g, err = user.LookupGroup(cmp.Or(group, DefaultSocketGroup)); err == nil {
			id, err = strconv.ParseUint(g.Gid, 10, 32)
		}
	}
	if err == nil {
		a.Operators = new(uint32(id))
	} else if group != "" {
		return a, fmt.Errorf("look up socket_group: %w", err)
	}
	return a, nil
}

// roleOf decides the role of a caller with these supplementary groups. self is the daemon's UID.
func (a Access) roleOf(c Caller, groups []uint32, self uint32) Role {
	switch {
	case c.UID == 0, c.UID == self:
		return RoleAdmin
	case a.Operators != nil && (c.GID == *a.Operators || slices.Contains(groups, *a.Operators)):
		return RoleOperator
	case a.ReadAll:
		return RoleReader
	}
	return RoleNone
}

// Require returns a refusal with CodeForbidden unless the request of ctx came over the control
// socket from a caller with at least this role.
func Require(ctx context.Context, role Role) error {
	if conn, ok := ctx.Value(callerKey{}).(*callerConn); ok && conn.role >= role {
		return nil
	}
	if role == RoleAdmin {
		return state.Refuse(CodeForbidden, "run as root", "permission denied: only root may do this")
	}
	return state.Refuse(CodeForbidden, HintNoAccess, "permission denied: only root and the control socket's group may do this")
}

// HintNoAccess is the hint for a user who is not an operator.
const HintNoAccess = "run as root, or as a member of group " + DefaultSocketGroup + " (or of the group that socket_group sets)"

// Forbidden reports whether the daemon refused a request because of the caller's role.
func Forbidden(err error) bool {
	r, ok := errors.AsType[*state.Refusal](err)
	return ok && r.Code == CodeForbidden
}

// maxUserBody bounds a request of a role below RoleAdmin in bytes, so that users cannot fill the
// daemon's memory with unfinished ones.
const maxUserBody = 16 << 10

// authorized passes on the requests that the caller's role permits.
func authorized(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := Require(r.Context(), RoleFor(r.URL.Path)); err != nil {
			Answer(w, nil, err)
			return
		}
		if Require(r.Context(), RoleAdmin) != nil {
			r.Body = http.MaxBytesReader(w, r.Body, maxUserBody)
		}
		next.ServeHTTP(w, r)
	})
}

// A Caller is the process at the other end of the control socket. The kernel records its
// effective IDs when it connects (SO_PEERCRED), so a caller cannot choose them.
type Caller struct {
	// PID is 0 if the process is outside the daemon's PID namespace.
	PID      int
	UID, GID uint32
}

// User returns the caller's login name, or its UID in digits if the name is not known.
func (c Caller) User() string {
	id := strconv.FormatUint(uint64(c.UID), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

type callerKey struct{}

// CallerOf returns who sent the request that ctx belongs to. ok is false unless Serve took the
// request from a control socket.
func CallerOf(ctx context.Context) (c Caller, ok bool) {
	if conn, ok := ctx.Value(callerKey{}).(*callerConn); ok {
		return conn.caller, true
	}
	return Caller{}, false
}

// withCaller is the ConnContext of a server: CallerOf and Require find the connection in ctx.
func withCaller(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, callerKey{}, conn)
}

// peerOf returns the peer of a connection and its supplementary groups.
func peerOf(conn *net.UnixConn) (c Caller, groups []uint32, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return Caller{}, nil, fmt.Errorf("read peer credentials: %w", err)
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		groups = peerGroups(fd)
	})
	if err := errors.Join(err, credErr); err != nil {
		return Caller{}, nil, fmt.Errorf("read peer credentials: %w", err)
	}
	return Caller{PID: int(cred.Pid), UID: cred.Uid, GID: cred.Gid}, groups, nil
}

// peerGroups reads SO_PEERGROUPS, for which x/sys has no function. The groups in /proc/PID would
// not do: by now the PID may be another process's. A failure gives no groups, and so no rights.
func peerGroups(fd uintptr) []uint32 {
	const gidSize = 4
	for size := uint32(16 * gidSize); ; {
		groups := make([]uint32, size/gidSize)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch errno {
		case 0:
			return groups[:size/gidSize]
		case unix.ERANGE: // the kernel has set size to what it needs
		default:
			return nil
		}
	}
}
