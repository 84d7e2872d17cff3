package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

func debugCommand(g *globals) *cobra.Command {
	return parentCommand("debug", "Collect information for a bug report", &cobra.Command{
		Use:   "bundle [FILE]",
		Short: "Write this node's diagnostics to one archive, without secrets",
		Long: `Write this node's diagnostics to FILE, a tar archive (default raftvip-HOST-TIME.tar.gz;
"-" for standard output).

The archive holds the status, history, replicated state, metrics, the addresses and
deadlines in the guard's maps, doctor's findings, the effective configuration without
passwords or the arguments of commands, the service's log, the daemon's goroutine
stacks, and the machine's interfaces, addresses, neighbours, routes, rules and packet
filters, without the elements of named sets. An item that cannot be collected holds the
error instead.

The archive contains addresses and names of your network, and what your checks and
hooks have printed. Review it before you share it.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			host, err := os.Hostname()
			if err != nil {
				return err
			}
			name := fmt.Sprintf("raftvip-%s-%s", host, time.Now().UTC().Format("20060102T150405Z"))
			path := name + ".tar.gz"
			if len(args) == 1 {
				path = args[0]
			}
			if path == "-" {
				return writeBundle(cmd.OutOrStdout(), name, g.evidence(cmd))
			}
			f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
			if err != nil {
				return fmt.Errorf("write bundle: %w", err)
			}
			if err := errors.Join(writeBundle(f, name, g.evidence(cmd)), f.Close()); err != nil {
				return errors.Join(err, os.Remove(path))
			}
			fmt.Fprintln(cmd.OutOrStdout(), path)
			return nil
		},
	})
}

// A piece is a file of a bundle.
type piece struct {
	name string
	read func() ([]byte, error)
}

// collectWithin bounds what each piece may take.
const collectWithin = time.Minute

// evidence is all that a bundle has.
func (g *globals) evidence(cmd *cobra.Command) []piece {
	asked := func(path string) func() ([]byte, error) {
		return func() ([]byte, error) {
			var answer json.RawMessage
			err := g.client().Call(cmd.Context(), path, struct{}{}, &answer)
			return answer, err
		}
	}
	ran := func(argv ...string) piece {
		return piece{strings.NewReplacer(" ", "-", "/", "").Replace(strings.Join(argv, " ")) + ".txt", func() ([]byte, error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), collectWithin)
			defer cancel()
			return exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		}}
	}
	return []piece{
		{"version.txt", func() ([]byte, error) { return []byte(version + "\n"), nil }},
		{"status.json", asked(api.PathStatus)},
		{"history.json", asked(api.PathHistory)},
		{"state.json", asked(api.PathDebugState)},
		{"guard.json", asked(api.PathDebugGuard)},
		{"metrics.txt", func() ([]byte, error) { return g.client().Text(cmd.Context(), "/metrics") }},
		{"doctor.json", asked(api.PathDoctor)},
		{"goroutines.txt", func() ([]byte, error) { return g.client().Text(cmd.Context(), api.PathGoroutines) }},
		{"config.txt", func() ([]byte, error) {
			c, _, err := g.settings().LoadConfig()
			if err != nil {
				return nil, err
			}
			var out bytes.Buffer
			err = showInForce(cmd, g, &out, c, config.ShowRedacted)
			return out.Bytes(), err
		}},
		ran("journalctl", "--no-pager", "-o", "short-iso-precise", "-n", "20000", "-u", "raftvip", "-u", "raftvip-scripts"),
		ran("uname", "-a"),
		ran("ip", "-details", "-statistics", "link"),
		ran("ip", "address"),
		ran("ip", "neighbour"),
		ran("ip", "route", "show", "table", "all"),
		ran("ip", "rule"),
		ran("ip", "-6", "rule"),
		// A block list would take seconds to list, so the elements of named sets are left out.
		{"nft-list-ruleset.txt", ran("nft", "--terse", "list", "ruleset").read},
		ran("sysctl", "net.ipv4.conf", "net.ipv6.conf"),
	}
}

// urlQuery matches a URL with a query, which may hold a key. JSON writes its "&" as \u0026.
var urlQuery = regexp.MustCompile(`(https?://[^\s"?]*\?)(?:[^\s"\\]|\\u)+`)

// sudoDetails matches what sudo logs of a check or a hook from its variables on, or after the name of its program.
// sudo continues a long command on further lines, which sudo-rs begins with "[...]".
// journalctl indents what follows a line break in a message.
var sudoDetails = regexp.MustCompile(`(sudo(?:-rs)?(?:\[\d+\])?: .*?(?:ENV=|COMMAND=\S+ |\(command continued\) |\[\.\.\.\] )).*(?:\n .*)*`)

// writeBundle writes the pieces as files of one directory. One that cannot be had has the
// reason in its place.
func writeBundle(w io.Writer, dir string, pieces []piece) error {
	zipped := gzip.NewWriter(w)
	out := tar.NewWriter(zipped)
	for _, p := range pieces {
		body, err := p.read()
		if err != nil {
			body = fmt.Appendf(body, "\nerror: %v\n", err)
		}
		body = urlQuery.ReplaceAll(body, []byte("${1}[omitted]"))
		body = sudoDetails.ReplaceAll(body, []byte("${1}[omitted]"))
		h := &tar.Header{Name: dir + "/" + p.name, Mode: 0o600, Size: int64(len(body)), ModTime: time.Now()}
		err = out.WriteHeader(h)
		if err == nil {
			_, err = out.Write(body)
		}
		if err != nil {
			return fmt.Errorf("write bundle: %w", err)
		}
	}
	if err := errors.Join(out.Close(), zipped.Close()); err != nil {
		return fmt.Errorf("write bundle: %w", err)
	}
	return nil
}
