package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func checkConfigCommand(g *globals) *cobra.Command {
	var nodes []string
	var run, strict bool
	c := &cobra.Command{
		Use:   "check-config [FILE]...",
		Short: "Check a configuration file",
		Long: `Check a configuration file and print every problem with its file and line. Also print
the ownership groups; the instances of one group always have the same owner. The exit
code is 0 if the file is usable, even with warnings, and 1 if it is not. With --strict,
it is also 1 if there is a warning.

Several files are taken as the files of several nodes. They are compared with each
other, and nothing is looked up on this machine.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(nodes) > 0 || len(args) > 1 {
				return checkNodes(cmd.OutOrStdout(), g, args, nodes, strict)
			}
			path := g.settings().ConfigPath
			if len(args) == 1 {
				path = args[0]
			}
			r, err := checkConfig(cmd.Context(), cmd.OutOrStdout(), g, path, run)
			if err == nil && strict && r.warns() {
				return quietError{exitError}
			}
			return err
		},
	}
	g.jsonFlag(c)
	c.Flags().BoolVar(&g.notes, "notes", false, "also show the notes on lines that need no action, such as settings that only VRRP uses")
	c.Flags().BoolVar(&run, "run", false, "also run every check once, and show the results")
	c.Flags().BoolVar(&strict, "strict", false, "exit with code 1 if there is any warning")
	c.Flags().StringSliceVar(&nodes, "nodes", nil, "read one file as each of these `NODES` would, by its @ID lines, and compare the results")
	return c
}

// checkResult is what check-config prints with --json.
type checkResult struct {
	File     string   `json:"file"`
	OK       bool     `json:"ok"`
	Errors   []string `json:"errors"`
	Warnings []string `json:"warnings"`
	Notes    []string `json:"notes,omitempty"`
	// Ownership and Groups are who owns what; not in a file that cannot be used.
	Ownership string            `json:"ownership,omitempty"`
	Groups    []placement.Group `json:"groups,omitempty"`
	// Checks are how the checks went, with --run.
	Checks []checkRun `json:"checks,omitempty"`

	said []string // errors and warnings in the order of the file
	// unknown is true if the file is usable, but has a keyword that neither raftvip nor keepalived knows.
	unknown bool
}

func (r checkResult) warns() bool { return len(r.Warnings) > 0 }

// checkNodes checks the files of several nodes, or one file as several nodes read it, and
// what they say together.
func checkNodes(w io.Writer, g *globals, paths, ids []string, strict bool) error {
	type result struct {
		Files    []checkResult `json:"files"`
		Together []string      `json:"together"`
	}
	r := result{Together: []string{}}
	var nodes []config.NodeFile
	type reading struct{ name, path, id string }
	var readings []reading
	for _, path := range paths {
		readings = append(readings, reading{path, path, g.configID})
	}
	if len(ids) > 0 {
		if len(paths) != 1 {
			return usageError{errors.New("--nodes needs exactly one file")}
		}
		readings = nil
		for _, id := range ids {
			readings = append(readings, reading{id, paths[0], id})
		}
	}
	for _, one := range readings {
		c, diags := config.Load(one.path, config.Options{ConfigID: one.id, HostName: one.id})
		r.Files = append(r.Files, resultOf(one.name, c, diags))
		if c != nil {
			nodes = append(nodes, config.NodeFile{Name: one.name, Config: c})
		}
	}
	usable := len(nodes) == len(readings)
	if usable {
		r.Together = append(r.Together, config.Compare(nodes)...)
	}
	err := g.show(w, r, func() {
		for _, f := range r.Files {
			f.print(w, g.notes)
		}
		printLines(w, "warning: ", r.Together)
	})
	warns := len(r.Together) > 0 || slices.ContainsFunc(r.Files, checkResult.warns)
	fails := !usable || strict && warns
	if err == nil && fails {
		return quietError{exitError}
	}
	return err
}

func resultOf(path string, c *config.Config, diags []config.Diagnostic) checkResult {
	r := checkResult{File: path, OK: c != nil && !config.HasErrors(diags), Errors: []string{}, Warnings: []string{}}
	for _, d := range diags {
		if d.Severity == config.SeverityNote {
			r.Notes = append(r.Notes, d.String())
			continue
		}
		r.said = append(r.said, d.String())
		if d.Severity == config.SeverityError {
			r.Errors = append(r.Errors, d.String())
		} else {
			r.Warnings = append(r.Warnings, d.String())
		}
	}
	if r.OK {
		r.Ownership, r.Groups = string(c.Raft.Ownership), placement.GroupsOf(c)
		r.unknown = len(c.Unknown) > 0
	}
	return r
}

// print writes all that was said in the order of the file, and the ownership groups.
func (r checkResult) print(w io.Writer, notes bool) {
	printLines(w, "", r.said)
	hidden := ""
	switch {
	case len(r.Notes) == 0:
	case notes:
		fmt.Fprintln(w, strings.Join(r.Notes, "\n"))
	default:
		hidden = fmt.Sprintf(" (check-config --notes shows %s)", display.Count(len(r.Notes), "note"))
	}
	fmt.Fprintf(w, "%s: %s, %s%s\n", r.File, display.Count(len(r.Errors), "error"), display.Count(len(r.Warnings), "warning"), hidden)
	for _, group := range r.Groups {
		fmt.Fprintf(w, "ownership %s: group %s: %s\n", r.Ownership, group.Name, strings.Join(group.Instances, ", "))
	}
}

// checkConfig checks a file, and with run runs each of its checks once.
func checkConfig(ctx context.Context, w io.Writer, g *globals, path string, run bool) (checkResult, error) {
	if path == "" {
		path = configfile.DefaultPath()
	}
	options := config.System(config.Options{ConfigID: g.configID, AllIncludes: g.allConfig})
	seen, asked := checkedByDaemon(g, path)
	options.MayCome = asked // what the machine lacks is for the daemon to say
	c, diags := config.Load(path, options)
	if asked {
		diags = seen
	}
	if c != nil && !config.HasErrors(diags) {
		diags = append(judgeLVS(c, diags), checkMachine(c)...)
		if len(c.Raft.Peers) == 1 {
			diags = append(diags, config.Diagnostic{Pos: c.Written["raft/peers"], Severity: config.SeverityWarning, Message: commands.SurvivalWarning(1)})
		}
	}
	r := resultOf(path, c, diags)
	if run && r.OK {
		if err := adoptServiceEnvironment(ctx); err != nil {
			return r, err
		}
		r.Checks = runChecks(ctx, c)
	}
	err := g.show(w, r, func() {
		r.print(w, g.notes)
		printRuns(w, r.Checks)
	})
	if err == nil && !r.OK {
		if os.Geteuid() != 0 && slices.ContainsFunc(r.Errors, saysDenied) {
			return r, fmt.Errorf("check %s: %w", path, fs.ErrPermission)
		}
		return r, quietError{exitError}
	}
	return r, err
}

// judgeLVS replaces the warnings about virtual_server blocks. They need none if keepalived runs
// them. Otherwise the loss comes before everything else.
func judgeLVS(c *config.Config, diags []config.Diagnostic) []config.Diagnostic {
	if len(c.VirtualServers) == 0 {
		return diags
	}
	for i, d := range diags {
		if slices.Contains(c.VirtualServers, d.Pos) {
			diags[i].Severity = config.SeverityNote
		}
	}
	// A keepalived that also runs VRRP is about to be replaced.
	staying := slices.DeleteFunc(findKeepalived(), func(p keepalived.Process) bool { return p.VRRP })
	if text := keepalived.Unbalanced(staying, c); text != "" {
		return slices.Insert(diags, 0, config.Diagnostic{Pos: c.VirtualServers[0], Severity: config.SeverityWarning, Message: text + " (raftvip migrate sets that up)"})
	}
	return diags
}

// checkedByDaemon asks the daemon of this node, if one answers, what is wrong with a file. It
// may see less of the machine than this command, or know that it needs none of it.
func checkedByDaemon(g *globals, path string) ([]config.Diagnostic, bool) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), noDaemonWait)
	defer cancel()
	var got api.Checked
	err = g.client().Call(ctx, api.PathCheck, api.CheckRequest{File: path, ConfigID: g.configID, AllIncludes: g.allConfig}, &got)
	return got.Diagnostics, err == nil // otherwise the command checks the file by itself
}

// checkMachine checks the interfaces, programs and files that a file names.
func checkMachine(c *config.Config) (diags []config.Diagnostic) {
	if c.Raft.SecretFile != "" {
		_, err := preflight.ReadSecretFile(c.Raft.SecretFile)
		d := config.Diagnostic{Pos: c.Raft.SecretPos, Severity: config.SeverityError}
		switch {
		case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
			d.Severity, d.Message = config.SeverityWarning, "secret_file: not checked, because only root can read it"
			diags = append(diags, d)
		case err != nil:
			d.Message = fmt.Sprintf("secret_file: %s; %s", err, hintOf(err))
			diags = append(diags, d)
		}
	}
	if _, err := pki.LoadExternal(c.Raft.TLS.CA, c.Raft.TLS.Cert, c.Raft.TLS.Key); err != nil {
		d := config.Diagnostic{Pos: c.Raft.TLSPos, Severity: config.SeverityError, Message: "tls: " + err.Error()}
		if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
			d.Severity, d.Message = config.SeverityWarning, "tls: not checked, because only root can read its files"
		}
		diags = append(diags, d)
	}
	off, err := preflight.OffSubnets(c)
	if err != nil {
		return diags // without interfaces there is nothing to compare with
	}
	for _, in := range c.Instances {
		for _, a := range in.Addresses {
			if text := off[a.Prefix.Addr()]; text != "" {
				diags = append(diags, config.Diagnostic{Pos: a.Pos, Severity: config.SeverityWarning, Message: text})
			}
		}
	}
	return diags
}

// A checkRun is how one check went that "check-config --run" has run.
type checkRun struct {
	Script string  `json:"script"`
	OK     bool    `json:"ok"`
	Result string  `json:"result"`
	Took   float64 `json:"took_seconds"`
	Output string  `json:"output,omitempty"`
}

// runChecks runs each check that an instance tracks once, all at the same time, as the
// users that they have in the file.
func runChecks(ctx context.Context, c *config.Config) []checkRun {
	used := make(map[string]bool)
	for _, in := range c.Instances {
		for _, t := range in.TrackScripts {
			used[t.Name] = true
		}
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	runner, served := script.NewExecutor(), make(chan struct{})
	go func() { defer close(served); runner.Serve(serving) }()
	defer func() { stop(); <-served }()

	scripts := slices.DeleteFunc(slices.Clone(c.Scripts), func(s *config.Script) bool { return !used[s.Name] })
	runs := make([]checkRun, len(scripts))
	var all sync.WaitGroup
	for i, s := range scripts {
		all.Go(func() {
			begun := time.Now()
			r := runner.Run(ctx, script.Command{Argv: s.Argv, User: s.User, Group: s.Group, Policy: c.Global.ScriptPolicy(), Timeout: s.Timeout})
			runs[i] = checkRun{Script: s.Name, OK: r.Exited && r.Status == 0, Result: r.Text, Took: time.Since(begun).Seconds(), Output: r.Output}
		})
	}
	all.Wait()
	return runs
}

func printRuns(w io.Writer, runs []checkRun) {
	for _, r := range runs {
		fmt.Fprintf(w, "check %s: %s in %s\n", r.Script, r.Result, time.Duration(r.Took*float64(time.Second)).Round(time.Millisecond))
		if r.Output != "" {
			fmt.Fprintln(w, display.Text("    "+r.Output))
		}
	}
}
