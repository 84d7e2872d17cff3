package state

import (
	"encoding/json"
	"fmt"
	"io"
)

// MaxState limits the size of an encoded state in bytes. It is far above what the other limits
// allow.
const MaxState = 16 << 20

// Write encodes the state in the format of snapshots and backups.
func (s *State) Write(w io.Writer) error { return json.NewEncoder(w).Encode(s) }

// Read decodes a state. It returns a *NewerError if a newer version may understand the data.
func Read(r io.Reader) (*State, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxState+1))
	if err != nil {
		return nil, err
	}
	if len(data) > MaxState {
		return nil, fmt.Errorf("it has more than %d bytes", MaxState)
	}
	var head struct {
		Format int `json:"format"`
		Level  int `json:"level"`
	}
	_ = json.Unmarshal(data, &head) // an error is found again below
	switch {
	case head.Format > Format:
		return nil, &NewerError{What: "the replicated state", Why: fmt.Sprintf("it has format %d, this version knows up to %d", head.Format, Format)}
	case head.Level > FeatureLevel:
		return nil, &NewerError{What: "the replicated state", Why: fmt.Sprintf("it needs feature level %d, this version knows up to %d", head.Level, FeatureLevel)}
	}
	s := New()
	if err := DecodeStrictly(data, s); err != nil {
		if json.Valid(data) {
			return nil, &NewerError{What: "the replicated state", Why: Unknown(err)}
		}
		return nil, err
	}
	// JSON null decodes to a nil map, but commands write to these maps.
	fresh := New()
	if s.Nodes == nil {
		s.Nodes = fresh.Nodes
	}
	if s.Removed == nil {
		s.Removed = fresh.Removed
	}
	if s.Tokens == nil {
		s.Tokens = fresh.Tokens
	}
	return s, nil
}
