package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// FeatureLevel is the highest level of the replicated state and its commands that this program
// supports. A new field of a Command or a State needs a new level, and a gate that keeps the field out
// of the log until the cluster has that level.
const FeatureLevel = 12

// BaseLevel is the level of 1.1.0, the oldest release that may run beside this one. The leader raises
// an older cluster to it. State.Apply keeps the rules of the lower levels, by which stored logs replay.
const BaseLevel = 12

// formatOf returns the State.Format for a feature level. A program refuses a state whose format it
// does not know. Level 1 stands for the versions without feature levels.
func formatOf(level int) int { return min(max(level, 1), Format) }

// A NewerError reports data that only a newer version of raftvip can read.
type NewerError struct {
	// What names the data, such as "log entry 17".
	What string
	// Why names the feature that this program does not support.
	Why string
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("this node is older than its cluster: %s: %s; install the version of raftvip that the other nodes run", e.What, e.Why)
}

// DecodeStrictly decodes exactly one JSON value. An unknown field is an error, because ignoring it
// would give this node a different state from the nodes that know the field.
func DecodeStrictly(data []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if d.More() {
		return fmt.Errorf("data after the end")
	}
	return nil
}

// Unknown returns the text of an encoding/json error without the package prefix.
func Unknown(err error) string { return strings.TrimPrefix(err.Error(), "json: ") }

// DecodeCommand decodes a log entry. It returns a *NewerError if a newer version may understand the
// entry. Any other error means that the entry is invalid.
func DecodeCommand(data []byte, index uint64) (Command, error) {
	var c Command
	what := fmt.Sprintf("log entry %d", index)
	if !json.Valid(data) {
		return Command{}, Refuse(CodeBadRequest, "", "%s is not a valid command", what)
	}
	// Check the level first, because it explains an unknown field.
	var needs struct {
		Level int `json:"level"`
	}
	_ = json.Unmarshal(data, &needs) // an error is found again below
	if needs.Level > FeatureLevel {
		return Command{}, &NewerError{What: what, Why: fmt.Sprintf("it needs feature level %d, this version knows up to %d", needs.Level, FeatureLevel)}
	}
	if err := DecodeStrictly(data, &c); err != nil {
		return Command{}, &NewerError{What: what, Why: Unknown(err)}
	}
	return c, nil
}

// EncodeCommand encodes a command for a cluster at the given feature level. The entry carries that
// level, or the one that it sets, so that an older program halts there and says why.
func EncodeCommand(c Command, level int) ([]byte, error) {
	switch {
	case c.Found != nil:
		level = c.Found.Level
	case c.Raise != nil:
		level = max(level, c.Raise.Level)
	}
	c.Level = level
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return b, nil
}

// A RaiseCommand raises the state's level.
type RaiseCommand struct {
	Level int `json:"level"`
	// Nodes are the IDs of the members known to support the level. The command fails if another
	// member has joined in the meantime.
	Nodes []string `json:"nodes"`
}

// FeatureLevel returns the level that every member supports.
func (s *State) FeatureLevel() int { return max(s.Level, 1) }

func (s *State) raise(r RaiseCommand) error {
	if r.Level <= s.FeatureLevel() {
		return Refuse(CodeBadRequest, "", "feature level %d: the cluster is already at level %d", r.Level, s.FeatureLevel())
	}
	known := make(map[string]bool)
	for _, id := range r.Nodes {
		known[id] = true
	}
	for id, n := range s.Nodes {
		if !known[id] {
			return Refuse(CodeNotReady, "", "feature level %d: %s has not reported support for it", r.Level, n.Name)
		}
	}
	s.Level, s.Format = r.Level, formatOf(r.Level)
	return nil
}
