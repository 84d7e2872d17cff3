package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

func versionCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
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
	return c
}
