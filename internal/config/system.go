package config

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// System returns opt with all hooks set to check against this machine.
func System(opt Options) Options {
	opt.Names = iproute.Files(os.DirFS("/"))
	opt.LookPath = exec.LookPath
	opt.HasSystemd = systemctl.Booted
	opt.Lstat = script.Lstat
	opt.Head = script.Head
	opt.Text = func(path string) ([]byte, error) { return begin(path, 64<<10) }
	opt.InterfaceExists = func(name string) bool {
		_, err := net.InterfaceByName(name)
		return err == nil
	}
	opt.LookupUser = func(name string) (uint32, error) {
		return lookupID(name, func() (string, error) {
			u, err := user.Lookup(name)
			if err != nil {
				return "", err
			}
			return u.Uid, nil
		})
	}
	opt.LookupGroup = func(name string) (uint32, error) {
		return lookupID(name, func() (string, error) {
			g, err := user.LookupGroup(name)
			if err != nil {
				return "", err
			}
			return g.Gid, nil
		})
	}
	opt.NeedsGroup = func(name string) bool {
		_, err := script.LookupIdentity(name, "")
		return errors.Is(err, script.ErrNeedsGroup)
	}
	return opt
}

// lookupID returns a numeric name as it is, else the id that lookup finds.
func lookupID(name string, lookup func() (string, error)) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	s, err := lookup()
	if err != nil {
		return 0, err
	}
	id, err := strconv.ParseUint(s, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("id of %s: %w", name, err)
	}
	return uint32(id), nil
}

func begin(path string, most int64) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, most))
}
