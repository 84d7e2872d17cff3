package cloud

import (
	"errors"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Fault is err as the daemon is to be told: what was attempted on what ("assign 10.0.0.50 to
// eni-1"), and what helps. Where a *message.Error is in err, such as that of a request which the
// client refused, its class counts. How long a provider asks to be left alone is added by those
// who saw its answer.
func Fault(attempt string, err error, class message.Class) error {
	f := &message.Error{Class: class, Text: attempt + ": " + err.Error()}
	var known *message.Error
	if errors.As(err, &known) {
		f.Class, f.RetryAfterMS = known.Class, known.RetryAfterMS
	}
	return f
}

// ClassOf says what helps against an HTTP status (RFC 9110 15.5, 15.6) where a provider gives no
// code of its own that says more.
func ClassOf(status int) message.Class {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return message.Auth
	case http.StatusBadRequest, http.StatusNotFound, http.StatusUnprocessableEntity:
		return message.Config
	case http.StatusConflict, http.StatusPreconditionFailed, http.StatusLocked:
		return message.Conflict
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return message.Throttled
	}
	return message.Retryable
}
