package cloud

import (
	"errors"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Fault wraps err for the daemon with the attempted operation ("assign 10.0.0.50 to eni-1") and an
// error class. If err wraps a *message.Error, as when the client refused the request, that error's
// class wins. The code that reads the provider's response adds the retry delay.
func Fault(attempt string, err error, class message.Class) error {
	f := &message.Error{Class: class, Text: attempt + ": " + err.Error()}
	var known *message.Error
	if errors.As(err, &known) {
		f.Class, f.RetryAfterMS = known.Class, known.RetryAfterMS
	}
	return f
}

// ClassOf maps an HTTP status (RFC 9110 15.5, 15.6) to an error class, for responses without a more
// specific provider code.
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

// Is reports whether err has the class.
func Is(err error, class message.Class) bool {
	known, ok := errors.AsType[*message.Error](err)
	return ok && known.Class == class
}
