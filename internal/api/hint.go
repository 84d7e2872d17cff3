package api

import (
	"errors"

	"github.com/raftvip/raftvip/cluster/state"
)

// WithHint adds to an error what the operator should do next.
func WithHint(err error, hint string) error {
	if err == nil {
		return nil
	}
	return &hinted{err, hint}
}

type hinted struct {
	error
	hint string
}

func (h *hinted) Unwrap() error { return h.error }

// HintOf returns what the operator should do about an error, or "".
func HintOf(err error) string {
	if h, ok := errors.AsType[*hinted](err); ok {
		return h.hint
	}
	if r, ok := errors.AsType[*state.Refusal](err); ok {
		return r.Hint
	}
	return ""
}
