// Package settings translates the cluster's settings to and from the words of "raftvip set", and resolves
// them with a node's file. It is pure.
package settings

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
)

const (
	off  = "off"
	auto = "auto"
	// maxTimeout is the limit that heartbeat_timeout has in a file.
	maxTimeout = 10 * time.Second
	// cloudTimeout lets a machine pause for a second. A needless move would take a provider longer than that.
	cloudTimeout = 2 * time.Second
)

// A Flag is one setting.
type Flag struct {
	Name, Usage string
	// filed, if not nil, returns the line of a file to which the setting resolves, or the zero Pos.
	filed func(Node) config.Pos
	// read puts a value into a command, and named reports whether a command has one. The empty text unsets.
	read  func(c *state.SetCommand, text string) error
	named func(state.SetCommand) bool
	// text returns "" if the setting is not set. unset is the value that then applies, if it has a name.
	text  func(state.Settings) string
	unset string
	// resolved, if not nil, replaces text where more than the cluster decides the value.
	resolved func(View) Value[string]
	// effect, if not nil, explains a value, or returns "".
	effect func(Value[string]) string
}

// Flags are all settings, in the order in which they are shown.
var Flags = []Flag{{
	Name: "prefer", Usage: "keep the addresses on this `NODE` while it is healthy",
	filed: Node.ownOrder,
	read:  func(c *state.SetCommand, text string) error { c.Prefer = &text; return nil },
	named: func(c state.SetCommand) bool { return c.Prefer != nil },
	text:  func(s state.Settings) string { return s.Prefer },
}, {
	Name: "drain", Usage: "let connections finish for this `TIME` after a planned move, or off",
	filed: Node.ownDrain,
	read:  readDrain,
	named: func(c state.SetCommand) bool { return c.Drain != nil },
	text:  drainText, resolved: View.drain, unset: off, effect: drainAtStop,
}, {
	Name: "check", Usage: "prefer a node on which this `URL` of the loopback passes", unset: off,
	read:  func(c *state.SetCommand, text string) error { c.Check = unlessOff(text); return nil },
	named: func(c state.SetCommand) bool { return c.Check != nil },
	text:  func(s state.Settings) string { return s.Check },
}, {
	Name: "require", Usage: "let only a node own on which this `URL` of the loopback passes, such as a database's primary", unset: off,
	read:  func(c *state.SetCommand, text string) error { c.Require = unlessOff(text); return nil },
	named: func(c state.SetCommand) bool { return c.Require != nil },
	text:  func(s state.Settings) string { return s.Require },
}, {
	Name: "knock", Usage: "whether the nodes test each other's service ports; `STATE` is on or off", unset: "on",
	filed: func(n Node) config.Pos { return n.NoKnock().line },
	read:  readKnock,
	named: func(c state.SetCommand) bool { return c.NoKnock != nil },
	text:  knockText, resolved: View.knock,
}, {
	Name: "status-page", Usage: "serve the status page and the metrics at `HOST:PORT`; node:PORT is each node's own address", unset: off,
	filed:  func(n Node) config.Pos { return n.Page().line },
	read:   func(c *state.SetCommand, text string) error { c.StatusPage = unlessOff(text); return nil },
	named:  func(c state.SetCommand) bool { return c.StatusPage != nil },
	text:   func(s state.Settings) string { return s.StatusPage },
	effect: pageAudience, resolved: View.page,
}, timeout, {
	Name: "cloud", Usage: "move the addresses through the API of this `PROVIDER`, such as aws or \"aws route TABLE\"", unset: off,
	filed: func(n Node) config.Pos { return n.Cloud().line },
	read:  readCloud,
	named: func(c state.SetCommand) bool { return c.Cloud != nil },
	text:  func(s state.Settings) string { return s.Cloud },
	effect: func(Value[string]) string {
		return "a database or other single writer also needs fencing fast or --require, and a register (docs/cloud/README.md)"
	},
}}

var timeout = Flag{
	Name: "timeout", Usage: "`TIME` after which a silent owner counts as failed, or auto", unset: auto,
	filed: func(n Node) config.Pos { return n.Timeout().line },
	read:  readTimeout,
	named: func(c state.SetCommand) bool { return c.Timeout != nil },
	text:  func(s state.Settings) string { return timeText(s.Timeout) }, resolved: View.timeout,
}

// Parse adds the flag's value to a command.
func (f Flag) Parse(c *state.SetCommand, text string) error {
	if f.named(*c) {
		return errors.New("only one value is allowed")
	}
	if err := f.read(c, text); err != nil {
		return err
	}
	_, err := c.AppliedTo(state.Settings{})
	return err
}

func unlessOff(text string) *string {
	if text == off {
		return new("")
	}
	return &text
}

func readDrain(c *state.SetCommand, text string) error {
	d, err := parseTime(text, off)
	c.Drain, c.NoDrain = &d, new(d == 0 && text != "")
	return err
}

func drainText(s state.Settings) string {
	if s.NoDrain {
		return off
	}
	return timeText(s.Drain)
}

// readCloud reads a provider, and optionally the words that "announce cloud NAME" takes.
func readCloud(c *state.SetCommand, text string) error {
	words := strings.Fields(*unlessOff(text))
	c.Cloud = new(strings.Join(words, " "))
	if len(words) == 0 {
		return nil
	}
	driver, known := message.CloudDrivers[words[0]]
	switch {
	case !known:
		return fmt.Errorf("must be off, or one of %s", strings.Join(slices.Sorted(maps.Keys(message.CloudDrivers)), ", "))
	case len(words) > 1:
		return driver.CheckWords(words[1:])
	}
	return nil
}

// WithCloudTimeout adds cloudTimeout to a command that brings a cluster into a cloud, unless an operator has chosen a timeout.
func WithCloudTimeout(c state.SetCommand, before state.Settings) state.SetCommand {
	entersCloud := c.Cloud != nil && *c.Cloud != "" && before.Cloud == ""
	if entersCloud && c.Timeout == nil && before.Timeout == 0 {
		c.Timeout = new(cloudTimeout)
	}
	return c
}

func readKnock(c *state.SetCommand, text string) error {
	switch text {
	case "", "on", off:
		c.NoKnock = new(text == off)
		return nil
	}
	return errors.New("must be on or off")
}

func knockText(s state.Settings) string {
	if s.NoKnock {
		return off
	}
	return ""
}

func readTimeout(c *state.SetCommand, text string) error {
	d, err := parseTime(text, auto)
	if err != nil {
		return err
	}
	meansAuto := text == auto || text == ""
	inRange := d >= state.MinHeartbeat && d <= maxTimeout
	if !meansAuto && !inRange {
		return fmt.Errorf("must be auto, or between %s and %s", state.MinHeartbeat, maxTimeout)
	}
	c.Timeout = &d
	return nil
}

// parseTime reads a duration with its unit. The word zero and the empty text give 0.
func parseTime(text, zero string) (time.Duration, error) {
	if text == "" || text == zero {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("must be %s, or a time with its unit, such as 2s", zero)
	}
	return d, nil
}

func timeText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return display.Duration(d)
}
