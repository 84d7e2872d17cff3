package config

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// DefaultPort is the TCP port of the cluster.
const DefaultPort = "7355"

// maxSocketPath is the longest path that fits a Unix socket address.
const maxSocketPath = 107

func (l *loader) raft(n *syntax.Node) {
	l.noMore(n, 0)
	r := &l.cfg.Raft
	r.Pos = n.Pos
	l.block = "raft"
	known := map[string]statement{
		"node_id": {read: func(n *syntax.Node) {
			if v, ok := l.value(n, nodeIDAllowed); !ok {
				return
			} else if !validNodeID(v) {
				l.errorf(n.Pos, "node_id %s: must be %s", shorten(v), nodeIDAllowed)
			} else {
				r.NodeID = v
			}
		}},
		"listen": {read: func(n *syntax.Node) {
			if v, ok := l.hostPort(n, "[HOST][:PORT]", true); ok {
				r.Listen = v
			}
		}},
		"advertise": {read: func(n *syntax.Node) {
			if v, ok := l.hostPort(n, "HOST[:PORT]", false); ok {
				r.Advertise = v
			}
		}},
		"peers": {many: true, read: l.peers},
		"secret_file": {read: func(n *syntax.Node) {
			if v, ok := l.path(n); ok {
				r.SecretFile, r.SecretPos = v, n.Pos
			}
		}},
		"data_dir": {read: l.setPath(&r.DataDir)},
		"socket": {read: func(n *syntax.Node) {
			if v, ok := l.path(n); ok && len(v) > maxSocketPath {
				l.errorf(n.Pos, "socket %s: path of %d bytes; must be at most %d bytes", shorten(v), len(v), maxSocketPath)
			} else if ok {
				r.Socket = v
			}
		}},
		"socket_group": {read: func(n *syntax.Node) {
			if v, ok := l.value(n, "the name or number of a group"); ok {
				r.SocketGroup = v
			}
		}},
		"socket_read_all":   {read: l.setFlag(&r.SocketReadAll)},
		"heartbeat_timeout": {read: l.heartbeatTimeout},
		"ownership":         {read: l.ownership},
		"on_quorum_loss":    {read: l.fixed("release", "keep")},
		"guard": {read: func(n *syntax.Node) {
			const allowed = "auto, bpf, bpf-tcx, bpf-clsact, nft, lifetime or off"
			v, ok := l.value(n, allowed)
			if ok && !slices.Contains([]string{"auto", "bpf", "bpf-tcx", "bpf-clsact", "nft", "lifetime", "off"}, v) {
				l.errorf(n.Pos, "guard %s: must be %s", shorten(v), allowed)
			} else if ok {
				r.Guard = v
			}
		}},
		"metrics_listen": {read: func(n *syntax.Node) {
			if v, ok := l.value(n, "HOST:PORT, such as 127.0.0.1:7356"); !ok {
				return
			} else if _, port, err := net.SplitHostPort(v); err != nil || port == "" {
				l.errorf(n.Pos, "metrics_listen %s: must be HOST:PORT, such as 127.0.0.1:7356, or :7356 for all addresses", shorten(v))
			} else if at, ok := hostPort(v, true); !ok {
				l.errorf(n.Pos, "metrics_listen %s: must be HOST:PORT with a port between 1 and 65535", shorten(v))
			} else {
				r.MetricsListen = at
			}
		}},
		"guard_pin_dir": {read: l.setPath(&r.GuardPinDir)},
		"witness":       {read: l.setFlag(&r.Witness)},
		"tiebreak":      {read: l.tiebreak},
		"tls":           {block: true, read: l.tls},
		"register":      {block: true, read: l.register},
		"remove_dead_after": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 10s and 8760h, with unit, or without one in seconds", 10*time.Second, 8760*time.Hour); ok {
				r.RemoveDeadAfter = d
			}
		}},
		"dscp": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 0, 63); ok {
				r.DSCP = v
			}
		}},
		"hook_timeout": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 1s and 1h, with unit, or without one in seconds", time.Second, time.Hour); ok {
				r.HookTimeout = d
			}
		}},
	}
	l.raftMailStatements(known)
	l.statements(ctxRaft, n.Block, known)
}

// tls reads the files of the operator's own PKI.
func (l *loader) tls(n *syntax.Node) {
	l.noMore(n, 0)
	t := &l.cfg.Raft.TLS
	l.cfg.Raft.TLSPos = n.Pos
	outer := l.block
	defer func() { l.block = outer }()
	l.block += " tls"
	l.statements(ctxTLS, n.Block, map[string]statement{
		"ca": {read: l.setPath(&t.CA)}, "cert": {read: l.setPath(&t.Cert)}, "key": {read: l.setPath(&t.Key)},
	})
	if t.Cert == "" || t.Key == "" {
		l.errorf(n.Pos, "tls: cert or key is missing; must name both, and ca to require certificates from the other nodes")
	}
}

func (l *loader) setPath(to *string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		if v, ok := l.path(n); ok {
			*to = v
		}
	}
}

// ownership reads who owns what.
func (l *loader) ownership(n *syntax.Node) {
	const allowed = "together or separate"
	v, ok := l.value(n, allowed)
	switch o := Ownership(v); {
	case !ok:
	case o == Together, o == Separate:
		l.cfg.Raft.Ownership, l.cfg.Raft.OwnershipPos = o, n.Pos
	default:
		l.errorf(n.Pos, "ownership %s: must be %s", shorten(v), allowed)
	}
}

// fixed reads a keyword of which this version supports one value.
func (l *loader) fixed(allowed, later string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		v, ok := l.value(n, allowed)
		switch {
		case !ok || v == allowed:
		case v == later:
			l.errorf(n.Pos, "%s %s: not supported by this version; allowed: %s", n.Keyword(), v, allowed)
		default:
			l.errorf(n.Pos, "%s %s: must be %s", n.Keyword(), shorten(v), allowed)
		}
	}
}

const nodeIDAllowed = "1 to 63 letters, digits, hyphens, underscores or dots"

func validNodeID(s string) bool {
	return s != "" && len(s) <= 63 && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("-_.", c)
	})
}

const heartbeatAllowed = "between 20ms and 10s, with unit (as 300ms), or without one in seconds"

func (l *loader) heartbeatTimeout(n *syntax.Node) {
	if d, ok := l.duration(n, heartbeatAllowed, 20*time.Millisecond, 10*time.Second); ok {
		l.cfg.Raft.HeartbeatTimeout, l.cfg.Raft.HeartbeatPos = d, n.Pos
	}
}

// duration reads seconds, or a duration with its unit.
func (l *loader) duration(n *syntax.Node, allowed string, low, high time.Duration) (time.Duration, bool) {
	s, ok := l.value(n, allowed)
	if !ok {
		return 0, false
	}
	d, ok := parseSeconds(s)
	if !ok {
		var err error
		d, err = time.ParseDuration(s)
		ok = err == nil
	}
	if !ok || d < low || d > high {
		l.errorf(n.Pos, "%s %s: must be %s", n.Keyword(), shorten(s), allowed)
		return 0, false
	}
	return d, true
}

// peers reads one line of peers; several lines add up.
func (l *loader) peers(n *syntax.Node) {
	const form = "HOST[:PORT]"
	if len(n.Args()) == 0 {
		l.errorf(n.Pos, "peers: missing value; must be the %s of every node, separated by blanks", form)
	}
	for _, w := range n.Args() {
		peer, ok := hostPort(w.Text, false)
		switch {
		case !ok:
			l.errorf(w.Pos, "peers %s: must be %s, with IPv6 addresses in brackets if a port follows", shorten(w.Text), form)
		case slices.Contains(l.cfg.Raft.Peers, peer):
			l.warnf(w.Pos, "peers: %s is written twice; the second is ignored", peer)
		default:
			l.cfg.Raft.Peers = append(l.cfg.Raft.Peers, peer)
		}
	}
}

func (l *loader) hostPort(n *syntax.Node, form string, anyHost bool) (string, bool) {
	s, ok := l.value(n, form)
	if !ok {
		return "", false
	}
	v, ok := hostPort(s, anyHost)
	if !ok {
		l.errorf(n.Pos, "%s %s: must be %s with a port between 1 and 65535, and IPv6 addresses in brackets if a port follows", n.Keyword(), shorten(s), form)
	}
	return v, ok
}

// hostPort completes HOST, HOST:PORT or :PORT. anyHost permits an empty or
// unspecified host.
func hostPort(s string, anyHost bool) (string, bool) {
	host, port := s, DefaultPort
	if _, err := netip.ParseAddr(s); err != nil {
		if h, p, err := net.SplitHostPort(s); err == nil {
			host, port = h, p
		} else if inner, ok := strings.CutPrefix(s, "["); ok {
			if host, ok = strings.CutSuffix(inner, "]"); !ok {
				return "", false
			}
		}
	}
	if v, err := strconv.ParseUint(port, 10, 16); err != nil || v == 0 || port[0] == '+' {
		return "", false
	}
	addr, err := netip.ParseAddr(host)
	switch {
	case host == "" || err == nil && addr.IsUnspecified():
		if !anyHost {
			return "", false
		}
	case err == nil:
		if addr.IsMulticast() {
			return "", false
		}
	case !validHost(host):
		return "", false
	}
	return net.JoinHostPort(host, port), true
}

// validHost reports whether s has the form of a host name, and not that of a
// mistyped IPv4 address.
func validHost(s string) bool {
	if len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(strings.TrimSuffix(s, "."), ".") {
		if !validNodeID(label) {
			return false
		}
	}
	return strings.ContainsFunc(s, func(c rune) bool { return c != '.' && (c < '0' || c > '9') })
}
