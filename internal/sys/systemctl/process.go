package systemctl

import (
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/prometheus/procfs"
)

// Processes lists the processes in proc, such as /proc, by their IDs. It returns none if it cannot read proc.
func Processes(proc string) procfs.Procs {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return nil
	}
	all, _ := fs.AllProcs()
	sort.Sort(all)
	return all
}

// ServiceOf returns the unit of the service that a process runs in, or "".
func ServiceOf(p procfs.Proc) string {
	cgroups, _ := p.Cgroups()                    // the process may have ended
	for _, c := range slices.Backward(cgroups) { // systemd's own hierarchy is the last
		if strings.HasSuffix(c.Path, ".service") {
			return path.Base(c.Path)
		}
	}
	return ""
}
