package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
)

func reloadCommand(g *globals) *cobra.Command {
	var in api.ReloadRequest
	c := &cobra.Command{
		Use:   "reload",
		Short: "Reload the configuration file and propose its cluster-wide settings",
		Long: `Make the daemon read its configuration file again. Node-local settings (priority,
checks, interfaces) apply without a quorum. Addresses and timing are proposed to the
cluster, which first checks that no other machine uses a new address.

A file with an error changes nothing. Without --force, a file is refused if it would
undo newer changes in the cluster, remove the last address, or leave no eligible node.
On a standby, the removal of an address or an instance stays pending while the
owner's file still has it.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call(cmd, g, api.PathReload, in, func(r api.ReloadResult) string {
				lines := []string{"reloaded " + r.File}
				if r.File == "" {
					lines[0] = "reloaded; there is no configuration file"
				}
				if in.DryRun {
					lines[0] = "dry run; nothing was applied"
				}
				lines = append(lines, r.Warnings...)
				if len(r.Here)+len(r.Changes)+len(r.Pending) == 0 {
					lines = append(lines, "nothing has changed")
				}
				for _, ch := range r.Here {
					lines = append(lines, "file: "+ch)
				}
				for _, ch := range r.Changes {
					lines = append(lines, "cluster: "+ch)
				}
				for _, why := range r.Pending {
					lines = append(lines, "pending: "+why)
				}
				if r.Hint != "" {
					lines = append(lines, "hint: "+r.Hint)
				}
				return strings.Join(lines, "\n")
			})
		},
	}
	c.Flags().BoolVar(&in.Force, "force", false, "apply the file even if another machine answers for a new address, no address or eligible node remains, newer changes are undone, or the owner's file still has a removed address or instance")
	c.Flags().BoolVar(&in.DryRun, "dry-run", false, "show what would change, and apply nothing")
	g.jsonFlag(c)
	return c
}
