package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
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
with "default". Without FILE, the cluster's addresses, services and settings come first, as
comments. The output is itself a valid configuration. It omits VRRP's passwords, but
shows the arguments of checks and hooks, which may have others.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				g.config = args[0]
			}
			c, _, err := g.settings().LoadConfig()
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return config.Show(cmd.OutOrStdout(), c)
			}
			return showInForce(cmd, g, cmd.OutOrStdout(), c, config.Show)
		},
	}
}

// showInForce prints what the cluster has, and then this node's file.
func showInForce(cmd *cobra.Command, g *globals, w io.Writer, file *config.Config, show func(io.Writer, *config.Config, ...string) error) error {
	var cluster api.Settings
	if err := ask(cmd, g, api.PathSettings, struct{}{}, &cluster); err != nil {
		fmt.Fprintf(w, "# What commands have set is not shown: %s\n", display.Line(err.Error()))
		return show(w, file)
	}
	fmt.Fprintln(w, "# In the cluster:")
	printSources(w, "#   ", slices.Concat(cluster.Addresses, cluster.Services, cluster.Settings))
	fmt.Fprintln(w, "\n# On this node:")
	return show(w, file, "heartbeat_timeout") // the cluster's line has the timeout in force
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

func importCommand(g *globals) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "import FILE...",
		Short: "Convert keepalived configuration files to raftvip's",
		Long: `Read the keepalived files of one node or of all nodes of a cluster, and report what
behaves differently and what to do next.

With --out, each file is copied unchanged to a directory, with a raft block added. The
block lists the nodes' addresses if the file has them (unicast_peer), and sets
"ownership separate" if the priorities or the checks want several owners.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return importFiles(cmd.OutOrStdout(), g, args, dir) },
	}
	c.Flags().StringVar(&dir, "out", "", "write the new files to the existing directory `DIR`")
	return c
}

func importFiles(w io.Writer, g *globals, paths []string, dir string) error {
	var nodes, spoken []config.NodeFile
	noted := make(map[string]bool)
	for _, path := range paths {
		c, diags := config.Load(path, config.Options{ConfigID: g.configID})
		for _, d := range diags {
			if d.Severity != config.SeverityNote || !noted[d.Message] {
				fmt.Fprintln(w, d)
			}
			noted[d.Message] = true
		}
		if c == nil {
			return api.WithHint(fmt.Errorf("%s has errors, nothing was written", path), "fix the errors and run import again")
		}
		if _, has := c.Written["raft/node_id"]; has || c.Raft.Pos.Line > 0 {
			return fmt.Errorf("%s already has a raft block, so it needs no import", path)
		}
		nodes = append(nodes, config.NodeFile{Name: path, Config: c})
		if c, _ := config.Load(path, config.Options{ConfigID: g.configID, AllVRRP: true}); c != nil {
			spoken = append(spoken, config.NodeFile{Name: path, Config: c})
		}
	}
	printLines(w, "warning: ", config.Compare(nodes))
	imported, known := config.Import(nodes, spoken)
	for i, one := range imported {
		if dir == "" {
			fmt.Fprintf(w, "\nAdd to %s:\n\n%s", paths[i], one.Raft)
			continue
		}
		to := filepath.Join(dir, one.NodeID+".conf")
		if err := writeImported(paths[i], to, one.Raft); err != nil {
			return err
		}
		fmt.Fprintf(w, "%s: written from %s\n", to, paths[i])
		if files := nodes[i].Config.Files; len(files) > 1 {
			fmt.Fprintf(w, "%s: it includes %s; copy these files to the same relative paths\n", to, strings.Join(files[1:], ", "))
		}
	}
	fmt.Fprintln(w, "\nNext: put each file on its node as /etc/raftvip/raftvip.conf, and")
	if known {
		fmt.Fprintln(w, "  put one secret on all nodes:  raftvip secret new /etc/raftvip/secret, then copy it\n  start raftvip on all nodes:   systemctl enable --now raftvip")
	} else {
		fmt.Fprintln(w, "  create the cluster:           raftvip init --now\n  then on the others:           the raftvip join command that init prints")
	}
	if len(nodes) == 2 {
		fmt.Fprintln(w, "  see what the pair survives:   raftvip tiebreak show")
	}
	fmt.Fprintln(w, "Where keepalived is running, use raftvip migrate instead. It needs no new files, and keeps the addresses up.")
	return nil
}

// writeImported writes a file with a raft block before it. One that is there stays.
func writeImported(from, to, raft string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // it may have a password
	if err != nil {
		return err
	}
	// After the raft block, a byte-order mark would become part of a keyword.
	_, err = fmt.Fprintf(f, "%s\n%s", raft, strings.TrimPrefix(string(text), "\ufeff"))
	return errors.Join(err, f.Sync(), f.Close())
}
