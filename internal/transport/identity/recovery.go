package identity

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A Recovery is a recovery generation. A cluster starts a new epoch when it is recovered after the
// permanent loss of its majority. The zero value is the first epoch. Every node gets a new identity
// in a new epoch, so vote promises from an earlier epoch do not apply.
type Recovery struct {
	Number uint64 `json:"number,omitempty"`
	// Mark is a random tie-breaker. Survivors that cannot reach each other may start epochs with
	// the same number; the epoch with the greater mark is the later one.
	Mark string `json:"mark,omitempty"`
}

// Next returns a new, unique epoch that is later than e.
func (e Recovery) Next() Recovery {
	var b [8]byte
	rand.Read(b[:])
	return Recovery{Number: e.Number + 1, Mark: hex.EncodeToString(b[:])}
}

// Before reports whether e is earlier than o.
func (e Recovery) Before(o Recovery) bool {
	return cmp.Or(cmp.Compare(e.Number, o.Number), cmp.Compare(e.Mark, o.Mark)) < 0
}

// epochReach limits how far ahead a reported epoch may be. Without a limit, a member could report
// the highest possible number and so prevent any further recovery.
const epochReach = 1 << 10

// GoesOnIn reports whether a node in epoch e must accept o as a later epoch of its cluster.
func (e Recovery) GoesOnIn(o Recovery) bool { return e.Before(o) && o.Number-e.Number <= epochReach }

// IsZero reports whether e is the first epoch of a cluster.
func (e Recovery) IsZero() bool { return e == Recovery{} }

// Text returns the form of e that is used in certificates, which is "" for the first epoch.
// ParseEpoch parses it.
func (e Recovery) Text() string {
	if e.IsZero() {
		return ""
	}
	return fmt.Sprintf("%d.%s", e.Number, e.Mark)
}

// ParseRecovery parses the result of Recovery.Text. ok is false if the text is invalid.
func ParseRecovery(text string) (e Recovery, ok bool) {
	if text == "" {
		return Recovery{}, true
	}
	number, mark, _ := strings.Cut(text, ".")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil || n == 0 || n > MaxTerm || !bootText.MatchString(mark) {
		return Recovery{}, false
	}
	return Recovery{n, mark}, true
}
