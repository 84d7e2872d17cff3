package wait

import "context"

type urgentKey struct{}

// Urgently marks the requests of a context as ones that a failover or an operator waits for. They
// may skip a backoff that routine requests obey.
func Urgently(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// IsUrgent reports whether ctx comes from Urgently.
func IsUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }
