package config

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A Cloud is a cloud block.
type Cloud struct {
	Pos Pos
	// Settings are passed to the cloud driver.
	Settings message.Cloud
	// Timeout is how long to wait for the driver's reply, 1 s to 10 min. Default 15 s, or 3 min for
	// providers that need minutes to move an address.
	Timeout time.Duration
	// VerifyInterval is how often the owner checks that the network still routes the addresses to
	// it, 5 s to 1 h. Default 30 s, or longer where the provider's quota needs that.
	VerifyInterval time.Duration
}

// DefaultVerifyInterval is how often the owner checks that the network still routes the addresses
// to it.
const DefaultVerifyInterval = 30 * time.Second

func (l *loader) cloud(n *syntax.Node) {
	name, ok := l.newAnnouncer(AnnounceCloud, n)
	if !ok {
		return
	}
	c := &Cloud{Pos: n.Pos, Settings: message.Cloud{Name: name, MaxMoves: 20}}
	s := &c.Settings
	allowed := strings.Join(slices.Sorted(maps.Keys(message.CloudDrivers)), ", ")
	driverWritten, before := false, len(l.diags)
	l.statements(ctxCloud, n.Block, map[string]statement{
		"driver": {read: func(n *syntax.Node) {
			driverWritten = true
			v, ok := l.value(n, "one of "+allowed)
			if _, known := message.CloudDrivers[v]; ok && !known {
				l.errorf(n.Pos, "driver %s: must be one of %s", shorten(v), allowed)
			} else if ok {
				s.Driver = v
			}
		}},
		"region":      {read: l.autoWord(&s.Region, "a region of the provider, or auto")},
		"project":     {read: l.autoWord(&s.Project, "a project or subscription, or auto")},
		"profile":     {read: l.autoWord(&s.Profile, "a profile of the credentials file, or auto")},
		"credentials": {read: l.setSecretFile(&s.Credentials)},
		"endpoint":    {read: l.setURL(&s.Endpoint)},
		"metadata":    {read: l.setURL(&s.Metadata)},
		"max_moves": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 3600); ok {
				s.MaxMoves = v
			}
		}},
		"fencing": {read: func(n *syntax.Node) {
			s.Strict = l.oneOf(n, "fast", "strict") == "strict"
		}},
		"timeout": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 1s and 10m, with unit, or without one in seconds", time.Second, 10*time.Minute); ok {
				c.Timeout = d
			}
		}},
		"verify_interval": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 5s and 1h, with unit, or without one in seconds", 5*time.Second, time.Hour); ok {
				c.VerifyInterval = d
			}
		}},
	})
	if !driverWritten {
		l.errorf(n.Pos, "cloud %s: no driver; a line driver NAME is required, one of %s", shorten(name), allowed)
	} else if err := s.Check(); err != nil && !HasErrors(l.diags[before:]) {
		l.errorf(n.Pos, "cloud %s: %v", shorten(name), err)
	}
	c.Timeout = cmp.Or(c.Timeout, message.CloudDrivers[s.Driver].Timeout)
	c.VerifyInterval = cmp.Or(c.VerifyInterval, message.CloudDrivers[s.Driver].Verify, DefaultVerifyInterval)
	l.cfg.Clouds = append(l.cfg.Clouds, c)
}

// autoWord returns a reader of one word, where "auto" means unset.
func (l *loader) autoWord(to *string, allowed string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		if v, ok := l.value(n, allowed); ok && v != "auto" {
			*to = v
		} else if ok {
			*to = ""
		}
	}
}

// setSecretFile returns a reader of the path of a file with a secret, which the driver reads.
func (l *loader) setSecretFile(to *string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		path, ok := l.path(n)
		if !ok {
			return
		}
		*to = path
		if l.opt.Lstat == nil {
			return
		}
		p, err := l.walk(path)
		st := p.File
		switch {
		case err != nil:
			l.absentf(n.Pos, func() []string { return nil }, "%s: %v; must be there, with mode 600", n.Keyword(), err)
		case st.Mode.Perm()&0o077 != 0:
			l.absentf(n.Pos, func() []string { return nil }, "%s %s: group or others can access it, so it is not read; must have mode 600", n.Keyword(), shorten(path))
		case st.UID != 0:
			l.warnf(n.Pos, "%s %s: belongs to user %d; it must belong to root or to the daemon's user", n.Keyword(), shorten(path), st.UID)
		}
	}
}

// setURL returns a reader of a URL.
func (l *loader) setURL(to *string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		const allowed = "a URL such as https://api.example.com"
		v, ok := l.value(n, allowed)
		if !ok {
			return
		}
		u, err := url.Parse(v)
		switch {
		case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
			l.errorf(n.Pos, "%s: must be %s", n.Keyword(), allowed)
		case u.User != nil:
			l.errorf(n.Pos, "%s: no user and password are allowed in a URL; put them in the credentials file", n.Keyword())
		default:
			*to = strings.TrimRight(v, "/")
		}
	}
}
