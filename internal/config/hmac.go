package config

import (
	"encoding/hex"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// An HMAC (auth_hmac) authenticates advertisements of either VRRP version with a trailer, as
// keepalived does from 2.4.2.
type HMAC struct {
	Keys []HMACKey
	// Active is the ID of the signing key.
	Active int
	Mode   HMACMode
	// Window is how far the clocks of two routers may be apart, 1 to 300 s; 0 (anti_replay
	// monotonic) looks only at the order. Default three times advert_int, at least 5 s.
	Window time.Duration
}

// An HMACKey is 32 to 64 bytes that all routers share under an ID, 1 to 255. Never print it.
type HMACKey struct {
	ID     int
	Secret string
}

// HMACMode selects how a router behaves while some routers do not have the keys yet.
type HMACMode string

// Modes of auth_hmac. Default enforce.
const (
	// HMACEnforce signs, and drops what is not signed.
	HMACEnforce HMACMode = "enforce"
	// HMACPermissive signs, and accepts what is not signed.
	HMACPermissive HMACMode = "permissive"
	// HMACReceiveOnly does not sign, and accepts what is not signed.
	HMACReceiveOnly HMACMode = "receive-only"
)

// accepts reports whether a router with settings h accepts advertisements sent with settings o.
func (h *HMAC) accepts(o *HMAC) bool {
	switch {
	case h == nil:
		return true
	case o == nil || o.Mode == HMACReceiveOnly:
		return h.Mode != HMACEnforce
	}
	i := slices.IndexFunc(o.Keys, func(k HMACKey) bool { return k.ID == o.Active })
	return i >= 0 && slices.Contains(h.Keys, o.Keys[i])
}

const (
	minHMACKey, maxHMACKey = 32, 64
	minHMACWindow          = 5 * time.Second
	maxHMACWindow          = 300 * time.Second
)

// readHMAC reads auth_hmac. A key is never shown.
func (v *vrrpBlock) readHMAC(l *loader, n *syntax.Node) {
	l.noMore(n, 0)
	h := &HMAC{Mode: HMACEnforce}
	v.HMAC, v.hmacByTime = h, true
	bad := false
	l.statements(ctxHMAC, n.Block, keywords{
		{name: "key", many: true, read: func(l *loader, n *syntax.Node) {
			k, ok := l.hmacKey(n)
			if slices.ContainsFunc(h.Keys, func(o HMACKey) bool { return o.ID == k.ID }) {
				l.errorf(n.Pos, "key %d: already defined", k.ID)
			}
			h.Keys, bad = append(h.Keys, k), bad || !ok
		}},
		{name: "active_key", read: func(l *loader, n *syntax.Node) {
			i, ok := l.integer(n, 1, 255)
			h.Active, bad = i, bad || !ok
		}},
		{name: "time_window", read: func(l *loader, n *syntax.Node) {
			if i, ok := l.integer(n, 1, int(maxHMACWindow/time.Second)); ok {
				h.Window = time.Duration(i) * time.Second
			}
		}},
		either("anti_replay", &v.hmacByTime, "monotonic", "time"),
		enum("mode", &h.Mode, HMACEnforce, HMACPermissive, HMACReceiveOnly),
	})
	switch {
	case bad:
	case len(h.Keys) == 0:
		l.errorf(n.Pos, "auth_hmac: missing key; must have a line like key 1 file:/etc/raftvip/vrrp51.key")
	case h.Active == 0:
		l.errorf(n.Pos, "auth_hmac: missing active_key; must be the ID of the key to sign with")
	case !slices.ContainsFunc(h.Keys, func(k HMACKey) bool { return k.ID == h.Active }):
		l.errorf(n.Pos, "auth_hmac: active_key %d: there is no such key", h.Active)
	}
}

// hmacKey reads ID and hex:DIGITS, file:PATH or the key itself.
func (l *loader) hmacKey(n *syntax.Node) (k HMACKey, ok bool) {
	args := n.Args()
	if len(args) < 2 {
		l.errorf(n.Pos, "key: missing value; must be an ID of 1 to 255 and a key")
		return k, false
	}
	if len(args) > 2 {
		l.warnf(n.Pos, "key: only an ID and one word count; put a key with blanks in double quotes")
	}
	k.ID, ok = l.integerWord(n.Pos, "key", args[0].Text, 1, 255)
	if !ok {
		return k, false
	}
	text := args[1].Text
	if path, found := strings.CutPrefix(text, "file:"); found {
		if l.lacksCredentials(n.Pos) {
			l.errorf(n.Pos, "key %d: its file is a credential of keepalived's service, which only that service can read; "+
				`write file: and the path that LoadCredential= names in "systemctl cat keepalived"; for an encrypted credential, `+
				`first write the key to a file of mode 600 with "systemd-creds decrypt"`, k.ID)
			return k, false
		}
		var err error
		text, err = l.keyFile(n, path)
		if err != nil {
			l.errorf(n.Pos, "key %d: cannot read its file: %v", k.ID, err)
			return k, false
		}
	}
	k.Secret = text
	if digits, found := strings.CutPrefix(text, "hex:"); found {
		b, err := hex.DecodeString(digits)
		if err != nil {
			l.errorf(n.Pos, "key %d: the text after hex: must be pairs of hexadecimal digits", k.ID)
			return k, false
		}
		k.Secret = string(b)
	}
	if len(k.Secret) < minHMACKey || len(k.Secret) > maxHMACKey {
		l.errorf(n.Pos, "key %d: length %d; must be %d to %d bytes, for example hex: followed by the output of openssl rand -hex 32", k.ID, len(k.Secret), minHMACKey, maxHMACKey)
		return k, false
	}
	return k, true
}

// lacksCredentials reports whether a line names systemd's directory of credentials, which this process does not have.
func (l *loader) lacksCredentials(pos Pos) bool {
	return slices.ContainsFunc(l.diags, func(d Diagnostic) bool {
		return d.Pos == pos && d.Message == syntax.UnsetVariable("CREDENTIALS_DIRECTORY")
	})
}

func (l *loader) keyFile(n *syntax.Node, path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && st.Mode().Perm()&0o077 != 0 {
		l.warnf(n.Pos, "%s: group or others can access this key; chmod 600 it", path)
	}
	const most = int64(len("hex:") + 2*maxHMACKey + len("\r\n"))
	b, err := io.ReadAll(io.LimitReader(f, most+1))
	if err == nil && int64(len(b)) > most {
		err = errors.New(path + " is too long for a key")
	}
	return strings.TrimRight(string(b), "\r\n"), err
}

// resolveHMAC fills in the defaults of auth_hmac, which replaces authentication.
func (l *loader) resolveHMAC(in *instanceBlock, r *VRRP) {
	if r.HMAC == nil {
		return
	}
	v := in.vrrp
	if r.Password != "" {
		l.warnf(l.pos(in, "authentication"), "authentication: ignored with auth_hmac, as in keepalived")
		r.Password = ""
	}
	if r.Strict && r.HMAC.Mode != HMACEnforce {
		l.warnf(l.pos(in, "auth_hmac"), "auth_hmac: mode is enforce with vrrp_strict, as in keepalived")
		r.HMAC.Mode = HMACEnforce
	}
	switch {
	case !v.hmacByTime:
		if r.HMAC.Window != 0 {
			l.warnf(l.pos(in, "auth_hmac"), "auth_hmac: time_window has no effect with anti_replay monotonic")
		}
		r.HMAC.Window = 0
	case r.HMAC.Window == 0:
		r.HMAC.Window = min(max(3*in.AdvertInt, minHMACWindow), maxHMACWindow)
	}
}
