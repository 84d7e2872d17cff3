package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// clustersDir has a data directory for each cluster, called by its ID.
const clustersDir = "clusters"

// clusterID is that of pki.Secret.ClusterID, as the name of a directory.
var clusterID = regexp.MustCompile(`^[0-9a-f]{16}$`)

// A root is the directory of a witness. One process has it at a time.
type root struct {
	path string
	lock *store.DataDir
}

// openRoot makes the directory if needed and locks it against other processes.
func openRoot(path string) (*root, error) {
	if err := refuseForeignLinks(path, os.Geteuid()); err != nil {
		return nil, err
	}
	lock, err := store.OpenDataDir(path)
	if errors.Is(err, store.ErrDataDirInUse) {
		return nil, api.WithHint(err, "a witness is running with this data directory, but not on this control socket; give its socket with --socket, or another directory with --data-dir")
	} else if err != nil {
		return nil, err
	}
	if id, err := lock.Identity(); err == nil {
		lock.Close()
		return nil, api.WithHint(fmt.Errorf("data directory %s belongs to node %s of cluster %s", path, id.Name, id.ClusterID),
			"a witness for many clusters needs its own directory; set it with --data-dir")
	}
	if err := os.MkdirAll(filepath.Join(path, clustersDir), 0o700); err != nil {
		lock.Close()
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	return &root{path: path, lock: lock}, nil
}

// refuseForeignLinks keeps root from writing through a symbolic link that the witness's user has left in
// its directory. The certificates are only read, and may be links.
func refuseForeignLinks(path string, uid int) error {
	var dir syscall.Stat_t
	if err := syscall.Stat(path, &dir); err != nil || int(dir.Uid) == uid {
		return nil // the caller creates the directory, or reports the error
	}
	return fs.WalkDir(os.DirFS(path), ".", func(name string, entry fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(name, "/")
		if err != nil || top == "tls" || entry.Type() != fs.ModeSymlink {
			return err
		}
		return api.WithHint(fmt.Errorf("%s is a symbolic link in another user's directory", filepath.Join(path, name)),
			"remove the link; or start the witness, and repeat the command")
	})
}

func (r *root) Close() error { return r.lock.Close() }

func (r *root) dir(cluster string) string { return filepath.Join(r.path, clustersDir, cluster) }

// clusters are the IDs of those that have a directory, sorted.
func clusters(path string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(path, clustersDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read data directory: %w", err)
	}
	var ids []string
	for _, e := range entries {
		if e.IsDir() && clusterID.MatchString(e.Name()) {
			ids = append(ids, e.Name())
		}
	}
	return ids, nil
}

// forgotten is how the directory of a cluster is called that is being deleted.
const forgotten = ".forgotten"

// forget deletes the directory of a cluster, with its secret. Cut short, it is done at the
// next start.
func (r *root) forget(cluster string) error {
	if err := os.Rename(r.dir(cluster), r.dir(cluster)+forgotten); err != nil {
		return fmt.Errorf("forget cluster %s: %w", cluster, err)
	}
	return r.sweep()
}

func (r *root) sweep() error {
	left, err := filepath.Glob(filepath.Join(r.path, clustersDir, "*"+forgotten))
	if err != nil {
		return err
	}
	for _, dir := range left {
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("forget cluster %s: %w", strings.TrimSuffix(filepath.Base(dir), forgotten), err)
		}
	}
	return nil
}

// handBack gives what root has written to the user whose directory it is: the daemon may
// run as another one.
func (r *root) handBack() error {
	at, err := os.Stat(r.path)
	if err != nil {
		return err
	}
	owner, ok := at.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || owner.Uid == 0 {
		return nil
	}
	return filepath.WalkDir(r.path, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	})
}

// served tells which cluster of those that have a directory has the authority that a token
// pins, or "".
func (r *root) served(pin pki.Pin) (cluster string, id store.Identity, err error) {
	all, err := clusters(r.path)
	if err != nil {
		return "", id, err
	}
	for _, c := range all {
		id, secret, _, err := store.PeekDataDir(r.dir(c))
		if err != nil {
			continue // it is told where that cluster is listed
		}
		if authority, err := pki.NewAuthority(secret); err == nil && authority.Pin() == pin {
			return c, id, nil
		}
	}
	return "", id, nil
}
