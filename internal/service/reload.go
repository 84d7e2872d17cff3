package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// A proxy is a server whose old workers end their keep-alive connections at a reload, while its listeners stay open.
// If its configuration is broken, its old workers go on.
type proxy struct {
	reload syscall.Signal
	// fileFlag names the configuration on the command line. Without it the configuration is in dir. files are those of a directory.
	fileFlag, dir, files string
	// cutsAfter is the keyword that limits the life of old workers. A plain number there has unit.
	cutsAfter string
	unit      time.Duration
	// hasRuntimeAPI means that its servers can change without a reload.
	hasRuntimeAPI bool
}

// proxies are by the name of the process.
var proxies = map[string]proxy{
	"haproxy":  {syscall.SIGUSR2, "-f", "/etc/haproxy", "*.cfg", "hard-stop-after", time.Millisecond, true},
	"hapee-lb": {syscall.SIGUSR2, "-f", "/etc/hapee", "*.cfg", "hard-stop-after", time.Millisecond, true},
	"nginx":    {syscall.SIGHUP, "-c", "/etc/nginx", "nginx.conf", "worker_shutdown_timeout", time.Second, false},
}

// A Drain describes the connections that a node still serves after a move.
type Drain struct {
	Began time.Time
	// Left is the time until the last ones end by force.
	Left time.Duration
	// Ports are their local ports, or nil if those are unknown.
	Ports []uint16
	// Stopping means that the stop of a service waits for them. OwnsOthers means that the node still owns a group.
	Stopping, OwnsOthers bool
}

// reloadWithin limits the questions to systemd and to the proxy.
const reloadWithin = 10 * time.Second

// reloads lets the drains of several groups share one reload.
type reloads struct {
	mu   sync.Mutex
	last map[string]time.Time // by service
}

// EndKeepAlives reloads a service if it is a known proxy with connections in a drain, and if that does no harm.
// Its keep-alive connections would otherwise never end. The result is zero for any other service.
func (t *Tracker) EndKeepAlives(ctx context.Context, name string, d Drain) api.ProxyReload {
	if !mayServe(t.Listening(), name, d.Ports) {
		return api.ProxyReload{}
	}
	t.reloads.mu.Lock()
	defer t.reloads.mu.Unlock()
	if t.reloads.last[name].After(d.Began) {
		return api.ProxyReload{Service: name, Outcome: api.ReloadDone}
	}
	bounded, cancel := context.WithTimeout(ctx, reloadWithin)
	defer cancel()
	r := t.Manager.EndKeepAlives(bounded, name, d)
	switch {
	case r.Outcome == api.ReloadDone:
		t.reloads.last[name] = time.Now()
		t.Log.Info("reloaded a proxy to end its keep-alive connections", "service", name)
	case ctx.Err() != nil: // the connections have finished meanwhile
		return api.ProxyReload{}
	case r.Outcome == api.ReloadSkipped:
		t.Log.Warn("a proxy is not reloaded, so its keep-alive connections are reset when the drain ends", "service", name, "reason", r.Why)
	}
	return r
}

// mayServe reports whether a service may have a connection on one of some ports.
func mayServe(listening []Port, name string, ports []uint16) bool {
	own := slices.DeleteFunc(slices.Clone(listening), func(p Port) bool { return p.Service != name })
	return ports == nil || len(own) == 0 || slices.ContainsFunc(own, func(p Port) bool { return slices.Contains(ports, p.Number) })
}

// EndKeepAlives implements Manager.
func (m Systemd) EndKeepAlives(ctx context.Context, name string, d Drain) api.ProxyReload {
	u, err := m.Show(ctx, name)
	master, loaded := masterOf(slices.Collect(m.Processes(u.Cgroups)), u.MainPID)
	p, known := proxies[master.Name]
	if err == nil && (!known || u.ActiveState != "active") {
		return api.ProxyReload{}
	}
	var lead time.Duration
	if err == nil {
		lead, err = p.examine(ctx, master.PID, time.Now().Add(loaded-boottime.Now()), u.Job, d.OwnsOthers)
	}
	if err == nil && lead > 0 && d.Left > lead {
		return api.ProxyReload{Service: name, Outcome: api.ReloadPlanned, Lead: lead.Seconds(), Why: p.cutsAfter + " would cut long connections"}
	}
	if err == nil {
		err = p.signal(ctx, name, master.PID)
	}
	if err != nil {
		return api.ProxyReload{Service: name, Outcome: api.ReloadSkipped, Why: err.Error()}
	}
	return api.ProxyReload{Service: name, Outcome: api.ReloadDone}
}

// examine returns the harm of a reload, or else its lead. job is the unit's pending one. A restart loads edited files
// anyway, and after a stop no other group and no server's state is left to protect.
func (p proxy) examine(ctx context.Context, pid int, loaded time.Time, job string, ownsOthers bool) (lead time.Duration, harm error) {
	goesOn := job != "stop" && job != "restart"
	if goesOn && ownsOthers {
		return 0, errors.New("the node still owns another group")
	}
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return 0, err
	}
	if job != "restart" {
		for _, dir := range p.dirsIn(string(raw)) {
			if err := unchangedSince(dir, loaded); err != nil {
				return 0, err
			}
		}
	}
	line := wordsOf(string(raw))
	conf, err := p.read(line)
	switch {
	case !goesOn: // a file that only the proxy can see, as in a container, sets no lead
		return p.lead(conf), nil
	case err == nil && p.hasRuntimeAPI:
		err = stateSurvives(ctx, line, conf)
	}
	return p.lead(conf), err
}

// signal asks systemd if the master runs as another user, because the daemon's sandbox has no CAP_KILL.
func (p proxy) signal(ctx context.Context, name string, pid int) error {
	err := syscall.Kill(pid, p.reload)
	if errors.Is(err, syscall.EPERM) {
		_, err = systemctl.Run(ctx, "kill", "--kill-who=main", "--signal="+unix.SignalName(p.reload), name+".service")
	}
	return err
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

// wordsOf splits a command line. nginx replaces its separators by blanks.
func wordsOf(line string) []string { return strings.Fields(strings.ReplaceAll(line, "\x00", " ")) }

// dirsIn returns the directories of the configuration in a command line.
func (p proxy) dirsIn(line string) []string {
	dirs := valuesOf(wordsOf(line), p.fileFlag)
	for i, path := range dirs {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			dirs[i] = filepath.Dir(path)
		}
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
