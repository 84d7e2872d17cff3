package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/server/preflight"
)

// tryCloud runs the provider's preflight for init and join.
func tryCloud(ctx context.Context, t preflight.CloudTrial, node string, talk io.Writer) (announce.Trial, error) {
	if !t.Asks() {
		return announce.Trial{}, nil
	}
	fmt.Fprintf(talk, "asking the provider whether %s may move the addresses ...\n", node)
	found, err := t.Run(ctx, node)
	printLines(talk, "warning: ", found.Warnings) // before the daemon starts, because a move may end the operator's session
	return found, err
}

// refuseIgnoredARP keeps init from creating a cluster whose addresses no client could reach.
func refuseIgnoredARP(p machine.Platform, file *config.Config, instances []state.Instance) error {
	text := preflight.IgnoredARP(p, file, instances)
	if text == "" {
		return nil
	}
	return api.WithHint(errors.New(text), fmt.Sprintf("repeat this command with --cloud %s (%s); if ARP does work on this network, with --force", p.Driver(), p.Page()))
}

// tryNetwork tests whether the network can deliver the addresses of a new cluster. It asks the provider about those
// that its API moves, and the neighbours about the other probes.
func (f *followFlags) tryNetwork(cmd *cobra.Command, file *config.Config, node string, instances []state.Instance, probes []state.Address, force bool) (warnings []string, _ error) {
	file, talk := file.Under(f.settings), cmd.ErrOrStderr()
	err := refuseIgnoredARP(machine.OnPlatform(), file, instances)
	if err == nil {
		trial := preflight.CloudTrial{Cloud: f.settings.Cloud, File: file, Instances: instances}
		err = waiting(talk, func() error {
			found, err := tryCloud(cmd.Context(), trial, node, talk)
			return cmp.Or(err, preflight.RefuseLosses(found.Losses), preflight.RefuseHeld(found.Held, nil))
		})
	}
	if err != nil && !force {
		return nil, err
	} else if err != nil {
		warnings = []string{err.Error()}
	}
	byAPI := file.Delivered(instances, config.ByCloud, config.ByProvider)
	probes = slices.DeleteFunc(slices.Clone(probes), func(a state.Address) bool { return slices.Contains(byAPI, a.Prefix.Addr()) })
	switch {
	case len(probes) == 1:
		fmt.Fprintf(talk, "asking the network whether %s is in use ...\n", probes[0].Prefix.Addr())
	case len(probes) > 1:
		fmt.Fprintf(talk, "asking the network whether any of %d addresses is in use ...\n", len(probes))
	}
	probed, err := preflight.Addresses(cmd.Context(), probes, force)
	return slices.Concat(warnings, probed, preflight.HookWarnings(file, instances), settings.CloudWarnings(f.set, file, instances, state.Tiebreak{})), err
}

// printDelivery states the weaker guarantee of the addresses that every node has on lo.
func printDelivery(w io.Writer, all []api.Announcer) {
	if i := slices.IndexFunc(all, func(a api.Announcer) bool { return a.ByProvider }); i >= 0 {
		text := all[i].Announcer + " selects the machine, and the kernel does not silence the others: a program on a standby reaches that standby"
		fmt.Fprintln(w, "delivery ", wrapValue(text))
	}
}
