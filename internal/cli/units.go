package cli

//go:generate sh -c "for unit in raftvip.service raftvip-scripts.service raftvip-track@.service; do grep -v '^#' ../../deploy/${DOLLAR}unit >units/${DOLLAR}unit; done"

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// unitFiles are the units of deploy/ without their comments. They are copies, because a package
// can embed only files from its own directory.
//
//go:embed units/*.service
var unitFiles embed.FS

// unitNames are the units that a node needs. The main unit is last, so that an interrupted
// installation still counts as missing.
var unitNames = []string{"raftvip-scripts.service", "raftvip-track@.service", "raftvip.service"}

// packagedProgram is the path of raftvip in unitFiles.
const packagedProgram = "/usr/sbin/raftvip"

// installMissingUnits installs the service for a raftvip that came without it, as from
// "go install". It uses the same paths as "make install".
func installMissingUnits(ctx context.Context, talk io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return installUnits(ctx, program, "/usr/local", talk)
}

// installUnits writes units for program below prefix, unless systemd already knows raftvip.service.
func installUnits(ctx context.Context, program, prefix string, talk io.Writer) error {
	loadState, err := systemctl.Run(ctx, "show", "--property=LoadState", "raftvip.service")
	if err != nil || loadState != "LoadState=not-found" {
		return err
	}
	if installed := filepath.Join(prefix, "sbin", "raftvip"); program != installed && !fitForUnit(program) {
		if err := installProgram(program, installed, talk); err != nil {
			return err
		}
		program = installed
	}
	for _, name := range unitNames {
		unit, err := unitFiles.ReadFile("units/" + name)
		if err != nil {
			return err
		}
		unit = bytes.ReplaceAll(unit, []byte(packagedProgram), []byte(program))
		if err := installFile(filepath.Join(prefix, "lib/systemd/system", name), unit, 0o644, talk); err != nil {
			return err
		}
	}
	_, err = systemctl.Run(ctx, "daemon-reload")
	return err
}

// installProgram copies raftvip. The daemon looks for the register driver beside itself, so that is
// copied too if the same user has put it there.
func installProgram(from, to string, talk io.Writer) error {
	copyFile := func(from, to string) error {
		content, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		return installFile(to, content, 0o755, talk)
	}
	if err := copyFile(from, to); err != nil {
		return err
	}
	driver := filepath.Join(filepath.Dir(from), "raftvip-register")
	var own, other syscall.Stat_t
	if syscall.Stat(from, &own) != nil || syscall.Lstat(driver, &other) != nil || other.Uid != own.Uid {
		return nil
	}
	return copyFile(driver, filepath.Join(filepath.Dir(to), filepath.Base(driver)))
}

// fitForUnit reports whether a unit may run program from its present path. The service runs as
// root, so only root may be able to replace the file. The path must also need no quoting.
func fitForUnit(program string) bool {
	if !regexp.MustCompile(`^/[\w./-]+$`).MatchString(program) {
		return false
	}
	for path := program; path != "/"; path = filepath.Dir(path) {
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); err != nil || st.Uid != 0 || st.Mode&0o022 != 0 {
			return false
		}
	}
	return true
}

// installFile creates a file. It never replaces a file with different content.
func installFile(path string, content []byte, mode fs.FileMode, talk io.Writer) error {
	switch old, err := os.ReadFile(path); {
	case err == nil && bytes.Equal(old, content):
		return nil
	case err == nil:
		return fmt.Errorf("%s already exists with different content", path)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Rename, so that a full disk leaves no truncated file in place.
	partial := path + ".partial"
	if err := os.WriteFile(partial, content, mode); err != nil {
		os.Remove(partial) // the first error is the one to report
		return err
	}
	if err := os.Rename(partial, path); err != nil {
		return err
	}
	fmt.Fprintln(talk, "installed", path)
	return nil
}
