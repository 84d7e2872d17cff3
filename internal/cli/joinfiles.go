package cli

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// keepalivedFiles are where keepalived's packages, a build from source and HAProxy Enterprise keep their file.
var keepalivedFiles = []string{"/etc/keepalived/keepalived.conf", "/usr/local/etc/keepalived/keepalived.conf", "/etc/hapee-extras/hapee-vrrp.cfg"}

// offerKeepalivedFile returns a note for a joining node that has no instance, but has a file of keepalived. Otherwise it returns "".
func offerKeepalivedFile(root fs.FS, c *config.Config, starts bool) string {
	if len(c.Instances) > 0 {
		return ""
	}
	own, reload := configfile.DefaultConfigPath, ""
	if len(c.Files) > 0 {
		own = c.Files[0]
	}
	if starts {
		reload = " && raftvip reload"
	}
	for _, path := range keepalivedFiles {
		if info, err := fs.Stat(root, path[1:]); err == nil && info.Size() > 0 {
			return fmt.Sprintf("note: raftvip does not run the checks and hooks in %s\n"+
				`hint: if the cluster has come from "raftvip migrate", copy the files that "raftvip token create" has listed to the same paths here; `+
				"otherwise, to use that file, in a root shell, run: echo include %[1]s >>%s%s\n", path, own, reload)
		}
	}
	return ""
}

// filesToCopy tells the operator what a joining node needs beside its token, or is "".
func filesToCopy(files []string) string {
	if len(files) == 0 {
		return ""
	}
	return "Checks, hooks and routes are not replicated. First copy these files to the same paths on the new node, and adapt its priority:\n\n    " +
		strings.Join(files, "\n    ") + "\n\n"
}
