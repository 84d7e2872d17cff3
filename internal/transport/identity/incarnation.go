package identity

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// An Incarnation is one process that holds a node's identity. The process puts its
// Incarnation into its own certificate, so peers see it on every connection.
type Incarnation struct {
	// Boot is a random ID of the process. Only a copy of the process's memory has the same ID.
	Boot string `json:"boot"`
	// Generation counts how often an operator has moved the identity to another machine. A process with
	// a lower claim than the highest known one no longer represents the node.
	Generation uint64 `json:"claim,omitempty"`
	// Start is the position that the process found on its disk at start-up.
	Start Position `json:"start"`
}

// MaxTerm is the highest term and log index that a node may report. It leaves room for later ones.
const MaxTerm = 1 << 60

// A Position is a node's progress: the highest term in which it may have voted, and the last index
// of its log.
type Position struct {
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
}

// behind reports whether a node at p lacks something that was acknowledged up to q.
func (p Position) behind(q Position) bool { return p.Term < q.Term || p.Index < q.Index }

// Sane reports whether the term and the index are at most MaxTerm.
func (p Position) Sane() bool { return p.Term <= MaxTerm && p.Index <= MaxTerm }

func (p Position) or(q Position) Position {
	return Position{max(p.Term, q.Term), max(p.Index, q.Index)}
}

// NewBoot returns a random value for Run.Boot.
func NewBoot() string {
	var b [8]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

var bootText = regexp.MustCompile(`^[0-9a-f]{16}$`)

// Text returns the form of r that is used in certificates. ParseRun parses it.
func (r Incarnation) Text() string {
	return fmt.Sprintf("%s.%d.%d.%d", r.Boot, r.Generation, r.Start.Term, r.Start.Index)
}

// ParseIncarnation parses the result of Run.Text and reports whether the text is valid.
func ParseIncarnation(text string) (Incarnation, bool) {
	parts := strings.Split(text, ".")
	if len(parts) != 4 || !bootText.MatchString(parts[0]) {
		return Incarnation{}, false
	}
	var n [3]uint64
	for i := range n {
		v, err := strconv.ParseUint(parts[i+1], 10, 64)
		if err != nil || v > MaxTerm {
			return Incarnation{}, false
		}
		n[i] = v
	}
	return Incarnation{Boot: parts[0], Generation: n[0], Start: Position{n[1], n[2]}}, true
}

// A Progress is the progress of one run of a node, as other nodes store it on disk.
type Progress struct {
	Incarnation
	Acknowledged Position `json:"acknowledged"`
}
