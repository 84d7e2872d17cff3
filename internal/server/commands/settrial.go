package commands

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// PathTrial asks a member what new settings would do there.
	PathTrial   = "/v1/settings/trial"
	trialWithin = 6 * time.Second
)

// A trial is what new settings would do on one node.
type trial struct {
	// Check, Require and Page say why a URL fails or the port cannot be opened, or are "".
	Check   string `json:"check,omitempty"`
	Require string `json:"require,omitempty"`
	Page    string `json:"page,omitempty"`
	// PageWarnings are about a page that can be opened.
	PageWarnings []string `json:"page_warnings,omitempty"`
	// Cloud says why the provider's preflight fails, and CloudFix what to do.
	Cloud    string `json:"cloud,omitempty"`
	CloudFix string `json:"cloud_fix,omitempty"`
	// Provider is what a preflight that passes has found.
	Provider announce.Trial `json:"provider,omitzero"`
	// Conflicts and KeepsTimeout are about the node's file.
	Conflicts    []string `json:"conflicts,omitempty"`
	KeepsTimeout bool     `json:"keeps_timeout,omitempty"`
	// Raised has the IDs of the groups in which the preference would raise its priority.
	Raised []string `json:"raised,omitempty"`

	node state.NodeRecord
	// unasked says why the node gave no answer, or is "".
	unasked string
}

// tryEverywhere asks the nodes that can own.
func (se *Settings) tryEverywhere(ctx context.Context, c state.SetCommand) []trial {
	owners := slices.DeleteFunc(se.Node.State().SortedNodes(), func(n state.NodeRecord) bool { return n.Witness })
	api.Progress(ctx, "trying the settings on each node")
	return wait.InParallel(owners, func(n state.NodeRecord) (t trial) {
		if err := forward.ToMember(ctx, se.Forward, n.ID, n.Address, trialWithin, PathTrial, c, &t, se.TryHere); err != nil {
			t = trial{unasked: display.OneLine(err)}
		}
		t.node = n
		return t
	})
}

// TryHere says what new settings would do on this node.
func (se *Settings) TryHere(ctx context.Context, c state.SetCommand) (t trial, _ error) {
	asked, err := c.AppliedTo(state.Settings{})
	if err != nil || se.Services == nil {
		return t, err
	}
	file := se.View.File()
	t.Conflicts, t.KeepsTimeout = settings.Conflicts(c, file, se.Node.Self().Name), settings.KeepsTimeout(c, file)
	t.Conflicts = append(t.Conflicts, settings.CheckWarnings(c, se.Node.LastKnownState().Settings, file, se.Node.Self().Name)...)
	t.Check, t.Require = service.TryURLs(ctx, se.Services.Manager, asked)
	now, next := settings.Node{Cluster: se.Node.LastKnownState().Settings, File: file}, settings.Node{Cluster: asked, File: file}
	t.Raised = se.raisedIn(next)
	if err := se.tryPage(now.PageAt(se.Node.Advertise()), next.PageAt(se.Node.Advertise())); err != nil {
		t.Page = err.Error()
	}
	t.PageWarnings = next.PageWarnings(se.Node.Self().Name, se.Node.Advertise())
	if asked.Cloud == "" {
		return t, nil
	}
	t.Provider, err = se.Cloud.tryCloud(ctx, asked.Cloud, se.Node.LastKnownState().Instances)
	if err != nil {
		t.Cloud, t.CloudFix = err.Error(), api.HintOf(err)
	}
	return t, nil
}

// tryPage opens the page's next address. If the page itself has that port, it tries only the host.
func (se *Settings) tryPage(now, next string) error {
	_, has, _ := net.SplitHostPort(now) // "" has no port
	host, wants, _ := net.SplitHostPort(next)
	if wants == "" || next == now {
		return nil
	}
	if wants == has {
		next = net.JoinHostPort(host, "0")
	}
	ln, err := se.ListenPage(next)
	if err != nil {
		return err
	}
	return ln.Close()
}

func (t trial) warnings() (out []string) {
	add := func(format, why string) {
		if why != "" {
			out = append(out, fmt.Sprintf(format, t.node.Name, display.Clean(why)))
		}
	}
	add("cannot try the settings on %s (%s); it gets them when it is back", t.unasked)
	add("the URL of --check fails on %s (%s)", t.Check)
	add("%s does not own while the URL of --require fails there (%s)", t.Require)
	add("%s cannot serve the status page: %s", t.Page)
	add("%s: %s", t.Cloud)
	for _, text := range slices.Concat(t.Provider.Losses, t.Provider.Warnings) {
		add("%s: %s", text)
	}
	for _, text := range slices.Concat(t.PageWarnings, t.Conflicts) {
		out = append(out, display.Clean(text))
	}
	return out
}

// refuseUntenable refuses what is probably a typing error.
func refuseUntenable(c state.SetCommand, trials []trial) error {
	const hint = "correct the value, or repeat with --force"
	if why := failsEverywhere(trials, func(t trial) string { return t.Require }); why != "" && valueOf(c.Require) != "" {
		return state.Refuse(state.CodeSilences, hint, "--require would silence all addresses: its URL passes on no node that may own (%s)", why)
	}
	if why := failsEverywhere(trials, func(t trial) string { return t.Check }); why != "" && valueOf(c.Check) != "" {
		return state.Refuse(state.CodeBadRequest, hint, "the URL of --check passes on no node that may own (%s)", why)
	}
	for _, t := range trials {
		if t.Cloud != "" {
			return state.Refuse(state.CodeBadRequest, "on "+t.node.Name+", "+display.Clean(t.CloudFix), "%s: %s", t.node.Name, display.Clean(t.Cloud))
		}
		if err := preflight.RefuseLosses(t.Provider.Losses); err != nil {
			return err
		}
		if t.Page != "" {
			return state.Refuse(state.CodeAddressInUse, hint, "%s cannot serve the status page: %s", t.node.Name, display.Clean(t.Page))
		}
	}
	return refuseStrangers(trials)
}

func refuseStrangers(trials []trial) error {
	var all announce.Trial
	for _, t := range trials {
		if len(t.Provider.Self) == 0 {
			return nil // the holder may be this node, which is absent
		}
		all.Self, all.Held = append(all.Self, t.Provider.Self...), append(all.Held, t.Provider.Held...)
	}
	return preflight.RefuseHeld(all.Held, all.Self)
}

// failsEverywhere returns each node's failure, or "" if a node that may own has none.
func failsEverywhere(trials []trial, failure func(trial) string) string {
	var all []string
	for _, t := range trials {
		why := cmp.Or(t.unasked, failure(t))
		if t.node.Drained {
			why = "drained"
		}
		if why == "" {
			return ""
		}
		all = append(all, t.node.Name+": "+display.Clean(why))
	}
	return strings.Join(all, "; ")
}
