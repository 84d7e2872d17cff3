package state

import (
	"errors"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

const (
	// SettingsLevel is the first feature level that has Settings.
	SettingsLevel = 9
	// maxURL limits the URL of a check.
	maxURL = 200
)

// Settings hold for every node whose file does not say otherwise. The zero value of a field is its default.
type Settings struct {
	// Check is a URL on the loopback. A node on which it fails ranks as if a service were down.
	Check string `json:"check,omitempty" level:"9"`
	// Require is a URL on the loopback. Only a node on which it passes may own.
	Require string `json:"require,omitempty" level:"9"`
	// NoKnock keeps the nodes from testing each other's service ports.
	NoKnock bool `json:"no_knock,omitempty" level:"9"`
	// DrainProxies makes connections drain where only HAProxy or nginx is tracked. It is set when a cluster
	// is founded, so an upgraded cluster keeps resetting them.
	DrainProxies bool `json:"drain_proxies,omitempty" level:"9"`
}

// A SetCommand changes the Settings for which it has a value, so that concurrent commands do not undo each other.
type SetCommand struct {
	Check   *string `json:"check,omitempty" level:"9"`
	Require *string `json:"require,omitempty" level:"9"`
	NoKnock *bool   `json:"no_knock,omitempty" level:"9"`
}

func (c SetCommand) appliedTo(s Settings) Settings {
	override(&s.Check, c.Check)
	override(&s.Require, c.Require)
	override(&s.NoKnock, c.NoKnock)
	return s
}

func override[T any](setting, value *T) {
	if value != nil {
		*setting = *value
	}
}

func (s *State) setSettings(next Settings) error {
	for _, target := range []string{next.Check, next.Require} {
		if target == "" {
			continue
		}
		if err := CheckURL(target); err != nil {
			return Refuse(CodeBadRequest, "", "%s", err)
		}
	}
	s.Settings = next
	return nil
}

// CheckURL returns an error unless every node may request the URL as a check. A replicated URL must not make
// the nodes send requests to other machines. The error does not repeat the URL, which may hold a password.
func CheckURL(target string) error {
	if len(target) > maxURL || strings.ContainsFunc(target, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the URL must have at most " + strconv.Itoa(maxURL) + " ASCII characters, and no blank")
	}
	u, err := url.Parse(target)
	switch {
	case err != nil || !checkable(u):
		return errors.New("the URL must be like http://127.0.0.1/healthz, https://127.0.0.1:8443/ready or tcp://127.0.0.1:5432")
	case u.User != nil:
		return errors.New("the URL must have no user name or password, because status shows it")
	case !loopback(u.Hostname()):
		return errors.New("the URL must name the loopback (127.0.0.1, [::1] or localhost), because each node checks itself")
	}
	return nil
}

func checkable(u *url.URL) bool {
	web := u.Scheme == "http" || u.Scheme == "https"
	if u.Port() == "" {
		return web
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	return err == nil && port > 0 && (web || u.Scheme == "tcp")
}

func loopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback() && ip.Zone() == ""
}
