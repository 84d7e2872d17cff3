package daemontest

import (
	"context"

	"github.com/raftvip/raftvip/internal/script"
)

// ownHooks passes the hooks of a process to Machine.RunHook. A killed daemon starts none.
type ownHooks struct{ *process }

func (p ownHooks) Run(ctx context.Context, c script.Command) script.Result {
	if p.isDead() {
		return script.Result{Text: "was killed"}
	}
	return p.RunHook.Run(ctx, c)
}
