package cloud

import (
	"context"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
)

type (
	warnings    []string
	warningsKey struct{}
)

// Warn reports a problem that need not prevent a move. It is not safe for
// concurrent use with one context.
func Warn(ctx context.Context, text string) {
	if all, ok := ctx.Value(warningsKey{}).(*warnings); ok && !slices.Contains(*all, text) {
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
