package config

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/register"
)

// DefaultPort is the TCP port of the cluster.
const DefaultPort = "7355"

// maxSocketPath is the longest path that fits a Unix socket address.
const maxSocketPath = 107

// raft reads a raft block. Each file may have one, so that "raftvip migrate" can add a setting
// without editing the operator's files.
func (l *loader) raft(n *syntax.Node) {
	if first := l.cfg.Raft.Pos; first.Line > 0 && first.File == n.Pos.File {
		l.errorf(n.Pos, "raft: second block; the first is at %s", first)
		return
	}
	for _, line := range n.Block {
		if first, ok := l.cfg.Written["raft/"+line.Keyword()]; ok && line.Keyword() != "peers" {
			l.warnf(line.Pos, "%s: already set at %s; the last one counts", line.Keyword(), first)
		}
	}
	l.noMore(n, 0)
	l.cfg.Raft.Pos, l.block = n.Pos, "raft"
	l.statements(ctxRaft, n.Block, raftKeywords(&l.cfg.Raft, &l.cfg.Mail))
}

func raftKeywords(r *Raft, m *Mail) keywords {
	return keywords{
		checkedWord("node_id", &r.NodeID, nodeIDAllowed, validNodeID),
		endpoint("listen", &r.Listen, "[HOST][:PORT]", true).needsRestart(),
		endpoint("advertise", &r.Advertise, "HOST[:PORT]", false),
		keyword{name: "peers", many: true, read: (*loader).peers, text: func() string { return strings.Join(r.Peers, " ") }}.needsRestart(),
		absolutePath("secret_file", &r.SecretFile).at(&r.SecretPos).needsRestart(),
		absolutePath("data_dir", &r.DataDir).needsRestart(),
		scalar("socket", &r.Socket, (*loader).socketPath, verbatim).needsRestart(),
		word("socket_group", &r.SocketGroup, "the name or number of a group").needsRestart(),
		flag("socket_read_all", &r.SocketReadAll).needsRestart(),
		scalar("heartbeat_timeout", &r.HeartbeatTimeout, (*loader).heartbeatTimeout, r.heartbeatText).at(&r.HeartbeatPos),
		enum("ownership", &r.Ownership, Together, Separate).at(&r.OwnershipPos),
		{name: "on_quorum_loss", read: (*loader).onQuorumLoss},
		scalar("tiebreak", &r.Tiebreak, (*loader).tiebreak, verbatim).at(&r.TiebreakPos),
		enum("guard", &r.Guard, "auto", "bpf", "bpf-tcx", "bpf-clsact", "nft", "lifetime", "off").needsRestart(),
		scalar("metrics_listen", &r.MetricsListen, (*loader).metricsListen, verbatim),
		absolutePath("guard_pin_dir", &r.GuardPinDir).needsRestart(),
		directRoutingKeyword(r),
		flag("witness", &r.Witness),
		duration("remove_dead_after", &r.RemoveDeadAfter, "10s", "8760h").shownIf(r.RemoveDeadAfter > 0),
		number("dscp", &r.DSCP, 0, 63).needsRestart(),
		enum("knock", &r.Knock, "on", "off"),
		duration("hook_timeout", &r.HookTimeout, "1s", "1h").shownIf(r.HookTimeout > 0),
		duration("hook_wait", &r.HookWait, "0s", "1h"),
		enum("hook_overlap", &r.HookOverlap, "on", "off"),
		hook(NotifyHealth, &r.NotifyHealth),
		enum("smtp_tls", &m.TLS, TLSAuto, TLSRequired, TLSImplicit, TLSOff),
		word("smtp_user", &m.User, "a name"),
		absolutePath("smtp_password_file", &m.PasswordFile),
		singleBlock("tls", (*loader).tls, r.TLS.keywords).at(&r.TLSPos).shownIf(r.TLS != TLS{}),
		singleBlock("register", (*loader).register, r.Register.keywords).at(&r.Register.Pos).shownIf(r.Register.Pos != Pos{}),
	}
}

func (l *loader) socketPath(n *syntax.Node) (string, bool) {
	v, ok := l.path(n)
	if len(v) > maxSocketPath {
		l.errorf(n.Pos, "socket %s: path of %d bytes; must be at most %d bytes", shorten(v), len(v), maxSocketPath)
		return "", false
	}
	return v, ok
}

func (l *loader) metricsListen(n *syntax.Node) (string, bool) {
	v, ok := l.value(n, "HOST:PORT, such as 127.0.0.1:7356")
	_, port, _ := net.SplitHostPort(v)
	at, valid := hostPort(v, true)
	return at, ok && l.require(port != "", n, "HOST:PORT, such as 127.0.0.1:7356, or :7356 for all addresses") &&
		l.require(valid, n, "HOST:PORT with a port between 1 and 65535")
}

func (t *TLS) keywords() keywords {
	return keywords{absolutePath("ca", &t.CA), absolutePath("cert", &t.Cert), absolutePath("key", &t.Key)}
}

// tls reads the files of the operator's own PKI.
func (l *loader) tls(n *syntax.Node) {
	l.noMore(n, 0)
	t := &l.cfg.Raft.TLS
	l.inner(ctxTLS, "tls", n, t.keywords())
	if t.Cert == "" || t.Key == "" {
		l.errorf(n.Pos, "tls: cert or key is missing; must name both, and ca to require certificates from the other nodes")
	}
}

// onQuorumLoss reads a keyword of which this version supports one value.
func (l *loader) onQuorumLoss(n *syntax.Node) {
	if v, ok := l.value(n, "release"); v == "keep" {
		l.errorf(n.Pos, "on_quorum_loss keep: not supported by this version; allowed: release")
	} else if ok {
		l.require(v == "release", n, "release")
	}
}

const nodeIDAllowed = "1 to 63 letters, digits, hyphens, underscores or dots"

func validNodeID(s string) bool {
	return s != "" && len(s) <= 63 && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("-_.", c)
	})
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
	return d, l.require(ok && d >= low && d <= high, n, allowed)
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

// endpoint declares a host and a port.
func endpoint(name string, to *string, form string, anyHost bool) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (string, bool) {
		s, ok := l.value(n, form)
		v, valid := hostPort(s, anyHost)
		return v, ok && l.require(valid, n, form+" with a port between 1 and 65535, and IPv6 addresses in brackets if a port follows")
	}, verbatim)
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

// ParseTiebreak reads the words after the keyword tiebreak. The result has no marker. Errors do not
// repeat the text, which may hold a password by mistake.
func ParseTiebreak(text string) (state.Tiebreak, error) {
	words := strings.Fields(text)
	switch text = strings.Join(words, " "); {
	case text == "off":
		return state.Tiebreak{}, nil
	case text == "owner", text == "lan", text == "cloud", text == "routed":
		return state.Tiebreak{Mode: state.TiebreakMode(text)}, nil
	case text == "lan gateway "+state.NoGateway:
		return state.Tiebreak{Mode: state.TiebreakLAN, Gateway: state.NoGateway}, nil
	case len(words) == 3 && strings.HasPrefix(text, "lan gateway "):
		ip, err := netip.ParseAddr(words[2])
		if err != nil || ip.Zone() != "" || !ip.IsGlobalUnicast() && !ip.IsLinkLocalUnicast() {
			return state.Tiebreak{}, errors.New("the gateway must be the IP address of a host on the LAN, or none")
		}
		return state.Tiebreak{Mode: state.TiebreakLAN, Gateway: ip.Unmap().String()}, nil
	case len(words) == 1 && strings.Contains(text, ":"):
		location, err := register.Parse(text)
		return state.Tiebreak{Mode: state.TiebreakRegister, Register: location.String()}, err
	}
	return state.Tiebreak{}, errors.New("must be off, owner, lan, lan gateway ADDRESS, cloud, routed, or a register such as ssh://USER@HOST/DIR")
}

func (l *loader) tiebreak(n *syntax.Node) (string, bool) {
	t, err := ParseTiebreak(strings.Join(texts(n.Args()), " "))
	if err != nil {
		l.errorf(n.Pos, "tiebreak: %s", err)
	}
	return t.String(), err == nil
}
