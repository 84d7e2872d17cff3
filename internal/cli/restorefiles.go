package cli

import (
	"bytes"
	"cmp"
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
	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A restoration makes the files of a backup this machine's configuration, if that loses nothing and can
// work. A backup never chooses which files are written.
type restoration struct {
	out, talk io.Writer
	backup    *backup.Backup
	// own is the machine's configuration so far, and path its file. id selects @id lines.
	own      *config.Config
	path, id string
	dataDir  string
}

// An unrestorable says why the files of a backup cannot become this machine's configuration.
type unrestorable string

func (u unrestorable) Error() string { return string(u) }

// run returns the configuration that it has installed, or nil.
func (r restoration) run() (*config.Config, error) {
	files := r.backup.Files
	if len(files) == 0 {
		if len(r.own.Instances) == 0 && slices.ContainsFunc(r.backup.Default().State.Instances, func(in state.Instance) bool { return in.FromFile }) {
			fmt.Fprintf(r.talk, "warning: the backup has no configuration file, so no checks or hooks run until you restore %s\n", r.path)
		}
		return nil, nil
	}
	if r.isInForce(files) {
		return nil, nil
	}
	copies, err := os.MkdirTemp(r.dataDir, "restored-")
	if err != nil {
		return nil, err
	}
	if err := writeFiles(below(copies, files)); err != nil {
		return nil, err
	}
	install := r.installSeveral
	if len(files) == 1 {
		install = r.installOne
	}
	c, err := install(copies)
	if why, refused := errors.AsType[unrestorable](err); refused {
		fmt.Fprintf(r.talk, "warning: the checks and hooks of the backup are NOT in force: %s\n"+
			"hint: its configuration files are in %s; put what you need into %s, and run raftvip reload\n", why, copies, r.path)
		return nil, nil
	}
	return c, err
}

// isInForce reports whether this machine already reads exactly these files.
func (r restoration) isInForce(files []backup.File) bool {
	return slices.Contains(r.own.Files, files[0].Path) && !slices.ContainsFunc(files, func(f backup.File) bool {
		here, err := os.ReadFile(f.Path)
		return err != nil || !bytes.Equal(here, f.Content)
	})
}

// installOne puts a single file in the place of the machine's file, which has only comments. Those are kept too.
func (r restoration) installOne(copies string) (*config.Config, error) {
	content := r.backup.Files[0].Content
	c, err := r.load(content)
	if err != nil {
		return nil, err
	}
	if old, err := os.ReadFile(r.path); err == nil {
		if err := atomicfile.WriteDurably(filepath.Join(copies, "replaced.conf"), old, 0o600); err != nil {
			return nil, err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(r.path), 0o755), atomicfile.WriteDurably(r.path, content, 0o600)); err != nil {
		return nil, err
	}
	fmt.Fprintf(r.out, "%s is restored from the backup; copy it to each machine that joins\n", r.path)
	return c, nil
}

// installSeveral writes the files to a new directory beside the machine's file, and adds an include to that.
func (r restoration) installSeveral(copies string) (*config.Config, error) {
	root, err := filepath.Abs(filepath.Join(filepath.Dir(r.path), "restored"))
	if err != nil {
		return nil, err
	}
	tree, _ := syntax.Parse(fromRoot(r.backup.Files[0].Path), syntax.Options{FS: syntax.Rooted(os.DirFS(copies)), ConfigID: r.configID()}) // load reports its problems
	if r.isInForce(relocated(tree, r.backup.Files, root)) {
		return nil, os.RemoveAll(copies)
	}
	if err := r.refuseOwn(); err != nil {
		return nil, err
	}
	root, err = newDirectory(root)
	if err != nil {
		return nil, err
	}
	files := relocated(tree, r.backup.Files, root)
	include := fmt.Appendf(nil, "\n# Added by \"raftvip recover --from-backup\".\nincludem \"%s\"\n", files[0].Path)
	c, err := r.try(files, include)
	if err == nil && !readsAll(c, tree, root) {
		err = unrestorable("one of its includes cannot be redirected to " + root)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(root))
	}
	if err := appendDurably(r.path, include); err != nil {
		return nil, err
	}
	fmt.Fprintf(r.out, "the configuration is restored from the backup; %s now includes:\n", r.path)
	for _, name := range c.Files[1:] {
		fmt.Fprintln(r.out, "   ", name)
	}
	fmt.Fprintf(r.out, "copy %s and %s to each machine that joins\n", r.path, root)
	return c, os.RemoveAll(copies)
}

func (r restoration) try(files []backup.File, include []byte) (*config.Config, error) {
	if err := writeFiles(files); err != nil {
		return nil, err
	}
	return r.load(include)
}

// configID returns the name that selects @id lines on this machine.
func (r restoration) configID() string {
	host, _ := os.Hostname() // the loader has no name then either
	short, _, _ := strings.Cut(host, ".")
	return cmp.Or(r.id, short)
}

func (r restoration) refuseOwn() error {
	for key := range r.own.Written {
		if !strings.HasSuffix(key, "/raft") {
			return unrestorable("this machine has its own configuration")
		}
	}
	return nil
}

// load reads content as the daemon would read the machine's file. Scripts may still be missing.
func (r restoration) load(content []byte) (*config.Config, error) {
	if err := r.refuseOwn(); err != nil {
		return nil, err
	}
	c, diags := config.LoadBytes(r.path, content, config.System(config.Options{ConfigID: r.id, MayCome: true}))
	if c == nil {
		return nil, unrestorable((&configfile.ConfigError{Diagnostics: diags}).Error())
	}
	for _, keyword := range []string{"node_id", "listen", "advertise", "peers", "data_dir", "socket", "secret_file", "witness", "tls"} {
		if _, ok := c.Written["raft/"+keyword]; ok {
			return nil, unrestorable("its configuration sets " + keyword + ", which may not suit this machine")
		}
	}
	return c, nil
}

// readsAll reports whether a configuration consists of its main file and the copies of the tree's files.
func readsAll(c *config.Config, tree *syntax.Tree, root string) bool {
	return slices.EqualFunc(c.Files[1:], tree.Files, func(read, original string) bool { return read == root+original })
}

// fromRoot returns a path that cannot lead out of a directory that it is appended to.
func fromRoot(path string) string { return filepath.Clean("/" + path) }

// below returns the files with their paths below root.
func below(root string, files []backup.File) (moved []backup.File) {
	for _, f := range files {
		moved = append(moved, backup.File{Path: root + fromRoot(f.Path), Content: f.Content})
	}
	return moved
}

// relocated is below, with includes that work there.
func relocated(tree *syntax.Tree, files []backup.File, root string) []backup.File {
	moved := below(root, files)
	for i, f := range files {
		moved[i].Content = tree.Relocate(fromRoot(f.Path), f.Content, root)
	}
	return moved
}

func writeFiles(files []backup.File) error {
	for _, f := range files {
		if err := installFile(f.Path, f.Content, 0o600, io.Discard); err != nil {
			return err
		}
	}
	return nil
}

// newDirectory creates path, or a directory beside it if path exists.
func newDirectory(path string) (string, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	if err := os.Mkdir(path, 0o700); !errors.Is(err, fs.ErrExist) {
		return path, err
	}
	return os.MkdirTemp(filepath.Dir(path), filepath.Base(path)+"-")
}

func appendDurably(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
