package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

func importCommand(g *globals) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "import FILE...",
		Short: "Convert keepalived configuration files to raftvip's",
		Long: `Read the keepalived files of one node or of all nodes of a cluster, and report what
behaves differently and what to do next.

With --out, each file is copied unchanged to a directory, with a raft block added. The
block lists the nodes' addresses if the file has them (unicast_peer), and sets
"ownership separate" if the nodes share the load.`,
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
	_, err = fmt.Fprintf(f, "%s\n%s", raft, text)
	return errors.Join(err, f.Close())
}
