package state

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	nodeHost = "node"
	// maxURL limits the URL of a check.
	maxURL = 200
	// autoHeartbeat is the configured timeout that pauses may raise.
	autoHeartbeat = 300 * time.Millisecond
)

// Settings hold for every node whose file does not say otherwise. The zero value of a field is its default.
type Settings struct {
	// Prefer is the name of the node that should own. The node need not be a member.
	Prefer string `json:"prefer,omitempty"`
	// Check is a URL on the loopback. A node on which it fails ranks as if a service were down.
	Check string `json:"check,omitempty"`
	// Require is a URL on the loopback. Only a node on which it passes may own.
	Require string `json:"require,omitempty"`
	// NoKnock keeps the nodes from testing each other's service ports.
	NoKnock bool `json:"no_knock,omitempty"`
	// DrainProxies makes connections drain where only HAProxy or nginx is tracked. It is set when a cluster
	// is founded, so an upgraded cluster keeps resetting them.
	DrainProxies bool `json:"drain_proxies,omitempty"`
	// Drain is how long connections drain after a planned move. NoDrain overrules it and DrainProxies.
	Drain   time.Duration `json:"drain,omitempty"`
	NoDrain bool          `json:"no_drain,omitempty"`
	// StatusPage is the HOST:PORT of the status page and the metrics. The host "node" stands for each node's own address.
	StatusPage string `json:"status_page,omitempty"`
	// Timeout is a fixed heartbeat timeout. A Configuration with a timeout of its own clears it.
	Timeout time.Duration `json:"timeout,omitempty"`
	// PauseResets counts how often the nodes were told to forget their recorded pauses.
	PauseResets int `json:"pause_resets,omitempty"`
	// Cloud is the provider whose API moves the addresses, such as "aws" or "aws route rtb-1". It names neither
	// credentials nor an endpoint.
	Cloud string `json:"cloud,omitempty"`
}

// A SetCommand changes the Settings for which it has a value, so that concurrent commands do not undo each other.
type SetCommand struct {
	Prefer     *string        `json:"prefer,omitempty"`
	Check      *string        `json:"check,omitempty"`
	Require    *string        `json:"require,omitempty"`
	NoKnock    *bool          `json:"no_knock,omitempty"`
	Drain      *time.Duration `json:"drain,omitempty"`
	NoDrain    *bool          `json:"no_drain,omitempty"`
	StatusPage *string        `json:"status_page,omitempty"`
	// Timeout 0 is the automatic timeout, which starts again without recorded pauses.
	Timeout *time.Duration `json:"timeout,omitempty"`
	Cloud   *string        `json:"cloud,omitempty"`
}

// AppliedTo returns the settings after the command, and a refusal if they are not valid.
func (c SetCommand) AppliedTo(s Settings) (Settings, error) {
	override(&s.Prefer, c.Prefer)
	override(&s.Check, c.Check)
	override(&s.Require, c.Require)
	override(&s.NoKnock, c.NoKnock)
	override(&s.Drain, c.Drain)
	override(&s.NoDrain, c.NoDrain)
	override(&s.StatusPage, c.StatusPage)
	override(&s.Timeout, c.Timeout)
	override(&s.Cloud, c.Cloud)
	if c.Timeout != nil && *c.Timeout == 0 {
		s.PauseResets++
	}
	return s, s.check()
}

func override[T any](setting, value *T) {
	if value != nil {
		*setting = *value
	}
}

func (s *State) set(c SetCommand) (err error) {
	if c.Timeout != nil {
		s.Heartbeat.Configured = cmp.Or(*c.Timeout, autoHeartbeat)
	}
	s.Settings, err = c.AppliedTo(s.Settings)
	return err
}

func (s Settings) check() error {
	err := cmp.Or(
		checkIfSet(s.Prefer, CheckName),
		checkIfSet(s.Check, checkURL),
		checkIfSet(s.Require, checkURL),
		checkIfSet(s.Drain, checkDrainTime),
		checkIfSet(s.StatusPage, checkStatusPage),
		checkIfSet(s.Timeout, checkHeartbeat),
		checkIfSet(s.Cloud, checkCloud),
	)
	if err != nil {
		return Refuse(CodeBadRequest, "", "%s", err)
	}
	return nil
}

func checkIfSet[T comparable](value T, check func(T) error) error {
	var unset T
	if value == unset {
		return nil
	}
	return check(value)
}

// maxCloudWords is no count in the pattern, where it would cost each process memory.
const maxCloudWords = 500

// cloudWords leaves the names of providers open, so that a later version can add one.
var cloudWords = regexp.MustCompile(`^[a-z][A-Za-z0-9_./: -]*$`)

func checkCloud(words string) error {
	if len(words) > maxCloudWords || !cloudWords.MatchString(words) {
		return fmt.Errorf("the cloud must be a provider and its arguments, with at most %d letters, digits and _./:-", maxCloudWords)
	}
	return nil
}

func checkDrainTime(d time.Duration) error {
	if d < time.Second || d > 24*time.Hour {
		return errors.New("the time for draining must be between 1s and 24h")
	}
	return nil
}

// checkStatusPage returns an error unless every node can listen at the address.
func checkStatusPage(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !validPort(port) {
		return errors.New("the address must be like 127.0.0.1:7356, node:7356 for each node's own address, or :7356 for all addresses")
	}
	everywhere := host == "" || host == "0.0.0.0" || host == "::"
	if !everywhere && !loopback(host) && !strings.HasPrefix(address, nodeHost+":") {
		return errors.New("every node listens there, so the host must be the loopback or empty; for each node's own address, use node:" + port)
	}
	return nil
}

// checkURL returns an error unless every node may request the URL as a check. A replicated URL must not make
// the nodes send requests to other machines. The error does not repeat the URL, which may hold a password.
func checkURL(target string) error {
	blankOrNotASCII := func(r rune) bool { return r <= ' ' || r > '~' }
	if len(target) > maxURL || strings.ContainsFunc(target, blankOrNotASCII) {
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
	knownScheme := web || u.Scheme == "tcp"
	return knownScheme && validPort(u.Port())
}

func validPort(text string) bool {
	_, err := strconv.ParseUint(text, 10, 16)
	return err == nil && !strings.HasPrefix(text, "0")
}

func loopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host == "localhost"
	}
	return ip.IsLoopback() && ip.Zone() == ""
}
