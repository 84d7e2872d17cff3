package script

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// defaultPath is where bare command names are looked up if PATH is not set.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// LookupCommand returns the absolute path of the first word of a command: a bare
// name is looked up in PATH. It is an error if no executable file is there.
func LookupCommand(argv0 string) (string, error) {
	if argv0 == "" {
		return "", errors.New("empty command")
	}
	if strings.Contains(argv0, "/") {
		path, err := filepath.Abs(argv0)
		if err != nil {
			return "", err
		}
		return path, executable(path)
	}
	dirs, set := os.LookupEnv("PATH")
	if !set {
		dirs = defaultPath
	}
	var denied error
	for _, dir := range filepath.SplitList(dirs) {
		if !filepath.IsAbs(dir) {
			continue // a relative entry would depend on the working directory
		}
		path := filepath.Join(dir, argv0)
		err := executable(path)
		if err == nil {
			return path, nil
		}
		if denied == nil && !errors.Is(err, fs.ErrNotExist) {
			denied = err
		}
	}
	if denied != nil {
		return "", denied
	}
	return "", fmt.Errorf("%s: not found in PATH (%s)", argv0, dirs)
}

// executable returns an error if path is not a file that somebody may execute.
func executable(path string) error {
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", path, reason(err))
	case st.IsDir():
		return fmt.Errorf("%s: is a directory", path)
	case st.Mode()&0o111 == 0:
		return fmt.Errorf("%s: is not executable", path)
	}
	return nil
}

// libexec is where packages install programs that users do not start.
const libexec = "/usr/libexec/raftvip"

// LookupBundled finds a bundled driver. It searches next to this program first, so that both come
// from one release, then in PATH, then in libexec.
func LookupBundled(name string) (string, error) {
	own, err := os.Executable()
	beside := filepath.Dir(own)
	if err == nil {
		if path, err := LookupCommand(filepath.Join(beside, name)); err == nil {
			return path, nil
		}
	}
	for _, at := range []string{name, filepath.Join(libexec, name)} {
		if path, err := LookupCommand(at); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed: it is neither in %s, nor in PATH, nor in %s", name, beside, libexec)
}
