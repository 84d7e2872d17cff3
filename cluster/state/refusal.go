package state

import (
	"fmt"

	"github.com/raftvip/raftvip/internal/display"
)

// A Refusal is an error for an operator: why the cluster refused a request, and what to do next.
// Nodes forward it unchanged.
type Refusal struct {
	// Code is a stable identifier for programs, such as "name_taken".
	Code string `json:"code"`
	// Message says what was refused and why; Hint says what to do next, or is empty.
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Cause is a further identifier for programs where one code has several remedies, or is empty.
	Cause string `json:"cause,omitempty"`
}

// Refusal codes.
const (
	CodeNoLeader      = "no_leader"
	CodeNotLeader     = "not_leader"
	CodeUncertain     = "uncertain"
	CodeNameTaken     = "name_taken"
	CodeWrongToken    = "wrong_token"
	CodeExpiredToken  = "expired_token"
	CodeClock         = "clock"
	CodeRemoved       = "removed"
	CodeNotMember     = "not_member"
	CodeNotFound      = "not_found"
	CodeAddressInUse  = "address_in_use"
	CodeBadRequest    = "bad_request"
	CodeNotReady      = "not_ready"
	CodeTransfer      = "transfer_failed"
	CodeLastVoter     = "last_voter"
	CodeTooMany       = "too_many"
	CodeOlderMember   = "older_member"
	CodeAlreadyExists = "already_exists"
	CodeIdentity      = "identity"
	// CodeSilences means that no node would be left to serve the addresses. CodeOlder means that
	// the request would undo newer changes. The force option overrides both.
	CodeSilences = "silences"
	CodeOlder    = "older"
	// CodeMoved means that the state has changed since the request was prepared.
	CodeMoved = "moved"
)

func (r *Refusal) Error() string { return r.Message }

// Refuse returns a Refusal with a formatted message.
func Refuse(code, hint, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// olderRefusal refuses a node that would not understand the state.
func olderRefusal(name string, level, needed int) *Refusal {
	return Refuse(CodeOlderMember, "upgrade that node to the version of raftvip that the members run",
		"%s runs an older raftvip than the cluster: it knows feature level %d, and %d is needed", name, max(level, 1), needed)
}

// RemovedRefusal returns the refusal for a node that was removed from the cluster.
func RemovedRefusal(r RemovedNode) *Refusal {
	return Refuse(CodeRemoved, "it needs an empty data directory and a new token to join again; on that node, run: raftvip reset",
		"node %s was removed from the cluster on %s", r.Name, display.UTC(r.At))
}
