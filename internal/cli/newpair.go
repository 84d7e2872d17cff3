package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file ends join and migrate with what the cluster now survives.

// newPair is what join says about a pair that does not run yet.
const newPair = `The two nodes form a pair, which survives the loss of either node if its tie-breaker passes
its test (docs/pair.md). "raftvip status" shows the result.`

// pairWithin limits how long join waits for a new pair to choose its tie-breaker. A LAN must fail its test three times.
const pairWithin = time.Minute

// chooseTiebreak waits for the tie-breaker of a running daemon's pair, and returns nil if that has none in time. If
// wantsRouted gives a reason, it sets routed. No daemon does that, because the guarantee is weaker.
func chooseTiebreak(ctx context.Context, g *globals, out, talk io.Writer, wantsRouted func(api.Tiebreak) (why string)) (_ *api.Tiebreak, isPair bool, _ error) {
	t, isPair := awaitTiebreak(ctx, g, talk)
	if isPair && ctx.Err() != nil {
		return nil, true, api.WithHint(errors.New("interrupted before the pair had a tie-breaker, so it may have no failover"),
			`repeat this command to continue; "raftvip tiebreak show" says what the pair has`)
	}
	if t == nil || wantsRouted(*t) == "" {
		return t, isPair, nil
	}
	fmt.Fprintf(talk, "setting tiebreak routed, because %s ...\n", wantsRouted(*t))
	t = new(api.Tiebreak)
	if err := g.client().Call(ctx, api.PathTiebreakSet, api.TiebreakRequest{Setting: string(state.TiebreakRouted)}, t); err != nil {
		return nil, true, api.WithHint(fmt.Errorf("the pair has no failover yet: %w", err), "fix that, and run: raftvip tiebreak set routed")
	}
	fmt.Fprintln(out, "The pair fails over as keepalived does: a silent peer counts as dead, so a network split has two owners.\n"+
		"A database needs a register on a third machine, which rules that out: raftvip tiebreak set ssh://USER@HOST (docs/registers.md)\n"+
		"If the nodes are meant to share a LAN with an address on it, repair that, and run: raftvip tiebreak set lan")
	return t, true, nil
}

// reportPair is chooseTiebreak. It then says which tie-breaker the pair has, and ends with the verdict of status.
func reportPair(ctx context.Context, g *globals, out, talk io.Writer, wantsRouted func(api.Tiebreak) (why string)) error {
	t, isPair, err := chooseTiebreak(ctx, g, out, talk, wantsRouted)
	switch {
	case err != nil:
		return err
	case !isPair:
		return reportVerdict(ctx, g, out)
	case t == nil:
		fmt.Fprintln(out, newPair)
		return nil
	}
	st, err := awaitHealth(ctx, g, settlesWithin)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "tiebreak  %s\npromise   %s\n%s\n", tiebreakSetting(t), promiseNow(t, st.Health.State == api.Healthy), verdictText(st))
	fmt.Fprint(out, unwatchedNote(st))
	return nil
}

// reportVerdict ends the join of a cluster that is no pair.
func reportVerdict(ctx context.Context, g *globals, out io.Writer) error {
	st, err := awaitHealth(ctx, g, settlesWithin)
	if err == nil {
		fmt.Fprintln(out, verdictText(st))
	}
	return err
}

// unwatchedNote limits a promise if nothing would show that the application cannot run on the standby.
func unwatchedNote(st api.Status) string {
	isWatched := func(n api.Node) bool {
		return len(n.Services) > 0 || slices.ContainsFunc(n.Checks, func(in check.InstanceReport) bool { return len(in.Terms) > 0 })
	}
	if slices.ContainsFunc(st.Nodes, isWatched) {
		return ""
	}
	return "note: no service is tracked or checked, so that covers only the address; to find a service that could not start on the standby, run: raftvip doctor\n"
}

// A change needs newsWithin to reach both nodes' status, and a new node settlesWithin until its checks have results.
const newsWithin, settlesWithin = 2 * time.Second, 5 * time.Second

// awaitHealth returns the first healthy status, or the last one within that time.
func awaitHealth(ctx context.Context, g *globals, within time.Duration) (api.Status, error) {
	for end := time.Now().Add(within); ; {
		st, err := g.status(ctx)
		if err == nil {
			err = judge(&st, "", false)
		}
		if err != nil || st.Health.State == api.Healthy || time.Now().After(end) {
			return st, err
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return st, err
		}
	}
}

// verdictText is what status prints above its table.
func verdictText(st api.Status) string {
	var b strings.Builder
	printProblems(&b, st, false)
	return strings.TrimSuffix(b.String(), "\n")
}

// awaitTiebreak returns nil if the pair has not chosen its tie-breaker in time.
func awaitTiebreak(ctx context.Context, g *globals, talk io.Writer) (_ *api.Tiebreak, isPair bool) {
	ctx, cancel := context.WithTimeout(ctx, pairWithin)
	defer cancel()
	for first := true; wait.Sleep(ctx, 100*time.Millisecond) == nil; first = false {
		switch st, err := g.status(ctx); {
		case err != nil: // the daemon may still be starting
		case len(st.Nodes) > 2:
			return nil, false
		case st.Tiebreak != nil && !st.Tiebreak.Pending:
			return st.Tiebreak, true
		}
		if first {
			fmt.Fprintln(talk, "waiting for the two nodes to test their tie-breaker; without a common LAN, that takes 20 s ...")
		}
	}
	return nil, true
}

// routedAfterJoin is the choice of "join --now".
func routedAfterJoin(t api.Tiebreak) (why string) {
	if t.SuitsRouted {
		return t.NoLAN
	}
	return ""
}
