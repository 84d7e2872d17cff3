package cloud

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Fault wraps err for the daemon with the attempted operation ("assign 10.0.0.50 to eni-1") and an
// error class. If err wraps a *message.Error, as when the client refused the request, that error's
// class wins. The code that reads the provider's response adds the retry delay.
func Fault(attempt string, err error, class message.Class) error {
	f := &message.Error{Class: class, Text: attempt + ": " + err.Error()}
	if known, ok := errors.AsType[*message.Error](err); ok {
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

type (
	warnings    []string
	warningsKey struct{}
	lossesKey   struct{}
)

// Warn reports a problem that need not prevent a move. It is not safe for
// concurrent use with one context.
func Warn(ctx context.Context, text string) { collect(ctx, warningsKey{}, text) }

// WarnOfLoss is Warn for what a move would destroy (message.Answer.Loss).
func WarnOfLoss(ctx context.Context, text string) { collect(ctx, lossesKey{}, text) }

func collect(ctx context.Context, key any, text string) {
	if all, ok := ctx.Value(key).(*warnings); ok && !slices.Contains(*all, text) {
		*all = append(*all, text)
	}
}

// Optional takes the error of a check that a move does not depend on. A missing permission becomes a
// warning. Any other failure says nothing about this node, and the next Preflight asks again.
func Optional(ctx context.Context, err error) {
	if Is(err, message.Auth) {
		Warn(ctx, "cannot "+err.Error())
	}
}

// WarnOwnRoute warns that a default route applies to the nodes themselves.
func WarnOwnRoute(ctx context.Context, where, advice string) {
	Warn(ctx, "the default route in "+where+" also takes this node's own traffic, so the node may not reach the API when the owner fails; "+advice)
}
