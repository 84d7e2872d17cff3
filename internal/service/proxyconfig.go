package service

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// ProxyDirs returns the directories of a running proxy's configuration. isProxy is false for any other service.
func (t *Tracker) ProxyDirs(name string) (dirs []string, isProxy bool) {
	t.mu.Lock()
	u := t.getLocked(name).answer.Unit
	t.mu.Unlock()
	for main := range t.Manager.Processes(u.Cgroups) {
		p, known := proxies[main.Name]
		if !known || main.PID != u.MainPID {
			continue
		}
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", main.PID))
		if err != nil { // the process has just ended
			return nil, false
		}
		isShared := func(dir string) bool { return !filepath.IsAbs(dir) || filepath.Dir(filepath.Clean(dir)) == "/" } // such as /etc
		return slices.DeleteFunc(p.dirsIn(string(line)), isShared), true
	}
	return nil, false
}
