package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
)

func versionCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				API     int    `json:"api"`
			}{version, runtime.Version(), api.Version}
			return g.show(cmd.OutOrStdout(), v, func() { fmt.Fprintf(cmd.OutOrStdout(), "raftvip %s (%s)\n", v.Version, v.Go) })
		},
	}
	g.jsonFlag(c)
	return c
}
