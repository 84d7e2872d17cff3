package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

func versionCommand(g *globals) *cobra.Command {
	var continues int
	c := &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if continues != inplace.Format {
				return fmt.Errorf("this program continues a restart of format %d, not %d", inplace.Format, continues)
			}
			v := struct {
				Version string `json:"version"`
				Commit  string `json:"commit,omitempty"`
				Go      string `json:"go"`
				API     int    `json:"api"`
			}{version, buildinfo.Commit(), runtime.Version(), api.Version}
			build := v.Go
			if v.Commit != "" {
				build += ", commit " + v.Commit
			}
			return g.show(cmd.OutOrStdout(), v, func() { fmt.Fprintf(cmd.OutOrStdout(), "raftvip %s (%s)\n", v.Version, build) })
		},
	}
	g.jsonFlag(c)
	// A daemon asks the installed program before it restarts in place.
	c.Flags().IntVar(&continues, inplace.FormatFlag, inplace.Format, "fail unless this program can continue a restart of that `FORMAT`")
	c.Flags().Lookup(inplace.FormatFlag).Hidden = true
	return c
}
