package migrate

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// Before 2.2, keepalived's reload reports each sync group that is a backup or in fault again. The way back in place
// ends with a reload, so it would run those hooks.

const (
	defaultProgram = "/usr/sbin/keepalived"
	versionWithin  = 5 * time.Second
)

var versionLine = regexp.MustCompile(`(?i)keepalived v(\d+)\.(\d+)`)

// hookAtReload returns a hook that this machine's keepalived would run at its reload, and says why. It returns nil if there is none.
func (m *Migration) hookAtReload(ctx context.Context) (_ *config.Hook, why string, _ error) {
	here, _, err := m.locate()
	h, group := standbyGroupHook(m.file, here)
	if err != nil || h == nil {
		return nil, "", err
	}
	program := cmp.Or(m.old.Program, defaultProgram)
	printed, err := m.Host.Version(ctx, program)
	release, runs := runsGroupHooks(printed)
	if !runs {
		return nil, "", nil
	}
	why = fmt.Sprintf("keepalived %s runs %s of the sync group %s at a reload", cmp.Or(release, "before 2.2"), h.Keyword, group)
	switch {
	case err != nil:
		why += fmt.Sprintf(", and %s --version fails: %s", program, err)
	case release == "":
		why += fmt.Sprintf(", and %s --version names no release", program)
	}
	return h, why, nil
}

// standbyGroupHook returns a hook for BACKUP or FAULT of a sync group that this machine does not serve, or nil.
func standbyGroupHook(c *config.Config, served []*config.Instance) (_ *config.Hook, group string) {
	var reader *config.Hook
	for _, f := range c.FIFOs {
		reader = cmp.Or(reader, f.Script)
	}
	for _, g := range c.SyncGroups {
		isMaster := slices.ContainsFunc(served, func(in *config.Instance) bool { return in.SyncGroup == g.Name })
		if h := cmp.Or(g.Hooks.Backup, g.Hooks.Any, g.Hooks.Fault, reader); h != nil && !isMaster {
			return h, g.Name
		}
	}
	return nil, ""
}

// runsGroupHooks reads the output of keepalived --version. An unknown release is "", and counts as old.
func runsGroupHooks(printed string) (release string, runs bool) {
	found := versionLine.FindStringSubmatch(printed)
	if found == nil {
		return "", true
	}
	major, _ := strconv.Atoi(found[1]) // the pattern has only digits
	minor, _ := strconv.Atoi(found[2])
	return found[1] + "." + found[2], major < 2 || major == 2 && minor < 2
}

func (thisHost) Version(ctx context.Context, program string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, versionWithin)
	defer cancel()
	printed, err := exec.CommandContext(ctx, program, "--version").CombinedOutput()
	return string(printed), err
}
