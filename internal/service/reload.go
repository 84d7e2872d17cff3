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
	// needs is what the configuration must have, so that a reload fails no request.
	needs string
	// leaving ends the title of an old worker. It is set for a master that replaces a dead worker without loading its files.
	leaving string
}

// proxies are by the name of the process.
var proxies = map[string]proxy{
	"haproxy":  haproxyIn("/etc/haproxy"),
	"hapee-lb": haproxyIn("/etc/hapee"),
	"nginx": {
		reload: syscall.SIGHUP, fileFlag: "-c", dir: "/etc/nginx", files: "nginx.conf",
		cutsAfter: "worker_shutdown_timeout", unit: time.Second, leaving: "is shutting down",
	},
}

func haproxyIn(dir string) proxy {
	return proxy{
		reload: syscall.SIGUSR2, fileFlag: "-f", dir: dir, files: "*.cfg",
		cutsAfter: "hard-stop-after", unit: time.Millisecond, needs: "option idle-close-on-response",
	}
}

// A Drain describes the connections that a node still serves after a move.
type Drain struct {
	Began time.Time
	// Left is the time until the last ones end by force.
	Left time.Duration
	// Ports are their local ports, or nil if those are unknown.
	Ports []uint16
	// Stopping means that the stop of a service waits for them.
	Stopping bool
}

// reloadWithin limits the questions to systemd.
const reloadWithin = 10 * time.Second

// reloads lets the drains of several groups share one reload.
type reloads struct {
	mu   sync.Mutex
	last map[string]time.Time // by service
}

// EndKeepAlives reloads a service if it is a known proxy with connections in a drain, and systemd is about to stop or restart it.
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
	master, workers := masterOf(slices.Collect(m.Processes(u.Cgroups)), u.MainPID)
	p, known := proxies[master.Name]
	if err == nil && (!known || u.ActiveState != "active") {
		return api.ProxyReload{}
	}
	if err == nil && u.Job != "stop" && u.Job != "restart" {
		return api.ProxyReload{Service: name, Outcome: api.ReloadSkipped, Why: p.whySpared(name)}
	}
	var lead time.Duration
	if err == nil {
		lead, err = p.examine(master.PID, time.Now().Add(p.loadedAt(workers, titleOf)-boottime.Now()), u.Job)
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

// whySpared explains why a proxy that goes on running is not reloaded. Only the operator knows what a reload would undo.
func (p proxy) whySpared(name string) string {
	how := fmt.Sprintf(`"systemctl reload %s" on that node lets them leave`, name)
	if p.needs != "" {
		how += fmt.Sprintf(", without a failed request if it has %q", p.needs)
	}
	return name + " goes on running; " + how +
		"; but a reload applies edited files, forgets which servers are down, and undoes changes at run time, such as a revocation"
}

// examine returns the harm of a reload, or else its lead. job is the unit's pending one. A restart loads edited files anyway.
func (p proxy) examine(pid int, loaded time.Time, job string) (lead time.Duration, harm error) {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return 0, err
	}
	conf, files := p.read(wordsOf(string(line)))
	if job == "stop" {
		for _, path := range slices.Concat(p.dirsIn(string(line)), files) {
			if err := unchangedSince(path, loaded); err != nil {
				return 0, err
			}
		}
	}
	return p.lead(conf), nil
}

// signal asks systemd if the master runs as another user, because the daemon's sandbox has no CAP_KILL.
func (p proxy) signal(ctx context.Context, name string, pid int) error {
	err := syscall.Kill(pid, p.reload)
	if errors.Is(err, syscall.EPERM) {
		_, err = systemctl.Run(ctx, "kill", "--kill-who=main", "--signal="+unix.SignalName(p.reload), name+".service")
	}
	return err
}

// masterOf returns the main process and its workers. It returns no process that has no worker, because the signal would end that one.
func masterOf(all []Process, mainPID int) (master Process, workers []Process) {
	i := slices.IndexFunc(all, func(p Process) bool { return p.PID == mainPID })
	for _, p := range all {
		if i >= 0 && all[i].hasWorker(p) {
			master, workers = all[i], append(workers, p)
		}
	}
	return master, workers
}

// loadedAt returns when a master last loaded its files, as Process.Started.
func (p proxy) loadedAt(workers []Process, title func(pid int) string) (loaded time.Duration) {
	for _, w := range workers {
		loaded = max(loaded, w.Started)
	}
	for _, w := range workers {
		if p.leaving != "" && !strings.Contains(title(w.PID), p.leaving) {
			loaded = min(loaded, w.Started)
		}
	}
	return loaded
}

func titleOf(pid int) string {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a worker can end at any time
	return string(line)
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

// unchangedSince examines a file, or all that is below a directory. It compares the times of the inodes, which a copy does not preserve.
func unchangedSince(root string, since time.Time) error {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		var info unix.Stat_t
		if err == nil && unix.Stat(path, &info) == nil && time.Unix(info.Ctim.Unix()).After(since) {
			return fmt.Errorf("a reload would apply the changes in %s", path)
		}
		return err
	})
}
