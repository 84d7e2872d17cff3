package service

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A proxy is a server whose old workers end their keep-alive connections at a reload, while its listeners stay open.
// If its configuration is broken, its old workers go on.
type proxy struct {
	reload syscall.Signal
	// fileFlag names the configuration on the command line. Without it the configuration is in dir.
	fileFlag, dir string
}

// proxies are by the name of the process.
var proxies = map[string]proxy{
	"haproxy":  {syscall.SIGUSR2, "-f", "/etc/haproxy"},
	"hapee-lb": {syscall.SIGUSR2, "-f", "/etc/hapee"},
	"nginx":    {syscall.SIGHUP, "-c", "/etc/nginx"},
}

// EndKeepAlives reloads a known proxy that systemd is about to stop or restart. Its keep-alive connections would
// otherwise never drain. Before a stop it does not load edited files, because nobody has asked for them.
func EndKeepAlives(ctx context.Context, name string) error {
	u, err := Systemd{}.Show(ctx, name)
	if pending := u.Job == "stop" || u.Job == "restart"; err != nil || u.ActiveState != "active" || !pending {
		return err
	}
	master, loaded := masterOf(slices.Collect(Systemd{}.Processes(u.Cgroups)), u.MainPID)
	p, known := proxies[master.Name]
	if !known {
		return nil
	}
	if u.Job == "stop" {
		if err := p.uneditedSince(master.PID, time.Now().Add(loaded-boottime.Now())); err != nil {
			return err
		}
	}
	return syscall.Kill(master.PID, p.reload)
}

// masterOf returns the main process, and when it started its newest worker. It returns no process that has no
// worker, because the signal would end that one.
func masterOf(all []Process, mainPID int) (master Process, loaded time.Duration) {
	i := slices.IndexFunc(all, func(p Process) bool { return p.PID == mainPID })
	for _, p := range all {
		if i >= 0 && all[i].hasWorker(p) {
			master, loaded = all[i], max(loaded, p.Started)
		}
	}
	return master, loaded
}

// uneditedSince returns an error unless all files beside the configuration of a process are older than a time.
func (p proxy) uneditedSince(pid int, loaded time.Time) error {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	for _, dir := range p.dirsIn(string(line)) {
		if err == nil {
			err = unchangedSince(dir, loaded)
		}
	}
	return err
}

// dirsIn returns the directories of the configuration in a command line. nginx replaces its separators by blanks.
func (p proxy) dirsIn(line string) (dirs []string) {
	words := strings.Fields(strings.ReplaceAll(line, "\x00", " "))
	for i := 1; i < len(words); i++ {
		if words[i-1] != p.fileFlag {
			continue
		}
		if info, err := os.Stat(words[i]); err == nil && info.Mode().IsRegular() {
			words[i] = filepath.Dir(words[i])
		}
		dirs = append(dirs, words[i])
	}
	if dirs == nil {
		return []string{p.dir}
	}
	return dirs
}

// unchangedSince compares the times of the inodes, which a copy does not preserve.
func unchangedSince(dir string, since time.Time) error {
	return filepath.WalkDir(dir+"/", func(path string, _ fs.DirEntry, err error) error {
		var info unix.Stat_t
		if err == nil && unix.Stat(path, &info) == nil && time.Unix(info.Ctim.Unix()).After(since) {
			return fmt.Errorf("a reload would apply the changes in %s", path)
		}
		return err
	})
}
