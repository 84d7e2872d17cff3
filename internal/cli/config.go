package cli

import (
	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

func configCommand(g *globals) *cobra.Command {
	return parentCommand("config", "Show the effective configuration, or compare it with the cluster's", configShowCommand(g), configDiffCommand(g))
}

func configShowCommand(g *globals) *cobra.Command {
	return &cobra.Command{
		Use:   "show [FILE]",
		Short: "Print a configuration with all defaults, and where each value comes from",
		Long: `Print the configuration of this node, or that of FILE, with all definitions, includes
and conditions resolved. Each value is marked with the file and line that set it, or
with "default". The output is itself a valid configuration. Passwords are omitted.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				g.config = args[0]
			}
			c, _, err := g.settings().LoadConfig()
			if err != nil {
				return err
			}
			return config.Show(cmd.OutOrStdout(), c)
		},
	}
}

// diffResult is what config diff prints with --json.
type diffResult struct {
	File        string   `json:"file"`
	Differences []string `json:"differences"`
}

func configDiffCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "diff",
		Short: "Print how this node's configuration file differs from the cluster's configuration",
		Long: `Print how this node's configuration file, as the daemon last read it, differs from the
cluster's configuration. The exit code is 1 if they differ. "raftvip reload" proposes
the file to the cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var st api.Status
			if err := ask(cmd, g, api.PathStatus, struct{}{}, &st); err != nil {
				return err
			}
			r := diffResult{File: st.Config.File, Differences: append([]string{}, st.Config.Drift...)}
			if err := g.show(cmd.OutOrStdout(), r, func() { printLines(cmd.OutOrStdout(), "", r.Differences) }); err != nil {
				return err
			}
			if len(r.Differences) > 0 {
				return quietError{exitError}
			}
			return nil
		},
	}
	g.jsonFlag(c)
	return c
}
