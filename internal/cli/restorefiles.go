package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// restoreFiles copies the configuration files of a backup into the data directory. It also makes
// them this machine's configuration, at path, if that loses nothing and can work.
func restoreFiles(out, talk io.Writer, b *backup.Backup, own *config.Config, path, dataDir string) error {
	if len(b.Files) == 0 {
		if len(own.Instances) == 0 && slices.ContainsFunc(b.Default().State.Instances, func(in state.Instance) bool { return in.FromFile }) {
			fmt.Fprintf(talk, "warning: the backup has no configuration file, so no checks or hooks run until you restore %s\n", path)
		}
		return nil
	}
	dir, err := os.MkdirTemp(dataDir, "restored-")
	if err != nil {
		return err
	}
	same := true
	for _, f := range b.Files {
		here, err := os.ReadFile(f.Path)
		same = same && err == nil && bytes.Equal(here, f.Content)
		if err := installFile(filepath.Join(dir, filepath.Clean("/"+f.Path)), f.Content, 0o600, io.Discard); err != nil {
			return err
		}
	}
	if same && len(own.Files) > 0 && own.Files[0] == b.Files[0].Path {
		return os.RemoveAll(dir)
	}
	if why := notRestorable(b.Files, own, path); why != "" {
		fmt.Fprintf(talk, "warning: the checks and hooks of the backup are NOT in force: %s\n"+
			"hint: its configuration files are in %s; put what you need into %s, and run raftvip reload\n", why, dir, path)
		return nil
	}
	// The old file has only comments, which are kept too.
	if old, err := os.ReadFile(path); err == nil {
		if err := os.WriteFile(filepath.Join(dir, "replaced.conf"), old, 0o600); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), atomicfile.Write(path, b.Files[0].Content, 0o600)); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s is restored from the backup\n", path)
	return nil
}

// notRestorable says why the files cannot become this machine's configuration, or returns "". A
// backup never chooses which files are written.
func notRestorable(files []backup.File, own *config.Config, path string) string {
	for key := range own.Written {
		if !strings.HasSuffix(key, "/raft") {
			return "this machine has its own configuration"
		}
	}
	if len(files) > 1 {
		return "its configuration consists of several files"
	}
	c, diags := config.LoadBytes(path, files[0].Content, config.System(config.Options{}))
	if c == nil {
		return (&configfile.ConfigError{Diagnostics: diags}).Error()
	}
	for _, keyword := range []string{"node_id", "listen", "advertise", "peers", "data_dir", "socket", "secret_file", "witness", "tls"} {
		if _, ok := c.Written["raft/"+keyword]; ok {
			return "its configuration sets " + keyword + ", which may not suit this machine"
		}
	}
	return ""
}
