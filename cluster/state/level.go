package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// FeatureLevel is the highest level of the replicated state and its commands that this program
// supports. A new field of a Command, or of a type within it, needs a tag with its first level:
//
//	Quiet bool `json:"quiet,omitempty" level:"2"`       // refused below level 2
//	Seen  bool `json:"seen,omitempty" level:"2,drop"`   // left out below level 2
//
// The state's level is the lowest level of its members. The leader raises it when all members
// report a higher one; see AutomaticLevel.
const FeatureLevel = 12

// AutomaticLevel is the highest level that the leader sets on its own. A higher level is set when
// an operator first uses one of its features, so an upgrade can be undone until then.
const AutomaticLevel = 5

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

// tagOf parses a field's level tag. A field without the tag has level 1.
func tagOf(f reflect.StructField) (level int, drop bool) {
	text, drop := strings.CutSuffix(f.Tag.Get("level"), ",drop")
	if text == "" {
		return 1, false
	}
	level, err := strconv.Atoi(text)
	if err != nil {
		panic(fmt.Sprintf("field %s has the level %q", f.Name, text))
	}
	return level, drop
}

// levelOf returns the level that a value needs and the name of the field that needs it.
func levelOf(v reflect.Value) (level int, field string) {
	level = 1
	take := func(l int, f string) {
		if l > level {
			level, field = l, f
		}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			take(levelOf(v.Elem()))
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			take(levelOf(v.Index(i)))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			take(levelOf(it.Value()))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if !f.IsExported() || v.Field(i).IsZero() {
				continue
			}
			l, _ := tagOf(f)
			take(l, jsonName(f))
			take(levelOf(v.Field(i)))
		}
	}
	return level, field
}

// dropAbove zeroes the fields with the drop option that need a higher level.
func dropAbove(v reflect.Value, level int) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			dropAbove(v.Elem(), level)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			dropAbove(v.Index(i), level)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if !f.IsExported() {
				continue
			}
			if l, drop := tagOf(f); drop && l > level {
				v.Field(i).SetZero()
				continue
			}
			dropAbove(v.Field(i), level)
		}
	}
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "" {
		return f.Name
	}
	return name
}

// EncodeCommand encodes a command for a cluster at the given feature level. It refuses a command
// that some member would not understand.
func EncodeCommand(c Command, level int) ([]byte, error) {
	if c.Found != nil {
		level = max(level, c.Found.Level) // the initial level of the state
	}
	if level < FeatureLevel {
		b, err := json.Marshal(c)
		if err != nil {
			return nil, fmt.Errorf("encode command: %w", err)
		}
		c = Command{} // work on a deep copy, to leave the caller's values unchanged
		if err := json.Unmarshal(b, &c); err != nil {
			return nil, fmt.Errorf("encode command: %w", err)
		}
		dropAbove(reflect.ValueOf(&c), level)
	}
	needs, field := levelOf(reflect.ValueOf(c))
	if name := c.group(); name != "" && needs < groupsLevel {
		needs, field = groupsLevel, "ownership group "+name
	}
	if c.Tiebreak != nil && c.Tiebreak.Mode == TiebreakCloud {
		needs, field = max(needs, CloudLevel), "tiebreak cloud"
	}
	if c.Tiebreak != nil && c.Tiebreak.Mode == TiebreakRouted {
		needs, field = max(needs, RoutedLevel), "tiebreak routed"
	}
	if c.Set != nil && c.Set.servesPageOnNodes() {
		needs, field = max(needs, nodePageLevel), "the status page on each node's address"
	}
	if needs > level && c.Found == nil {
		return nil, Refuse(CodeOlderMember, `"raftvip status" names the nodes that run an older version; upgrade or remove them`,
			"not every member can do this yet: %s needs feature level %d, but the cluster is at level %d", field, needs, level)
	}
	if needs > 1 {
		c.Level = needs
	}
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
