package keepalived

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// searchWithin limits the search of a file that this process cannot load.
const searchWithin = 2 * time.Second

// Rival describes a keepalived whose VRRP part manages one of the addresses, or returns "". If it finds
// none, doubt describes a keepalived whose addresses are unknown, or is "".
func Rival(running []Process, addresses []netip.Addr) (rival, doubt string) {
	for _, p := range running {
		if !p.VRRP || len(addresses) == 0 {
			continue
		}
		who := cmp.Or(p.Unit, p.Name) + " is running on this machine"
		for _, file := range slices.Concat([]string{p.File}, p.OtherFiles) {
			managed, known := p.manages(file, addresses)
			if managed != "" {
				return fmt.Sprintf("%s and manages %s (%s)", who, managed, file), ""
			}
			if !known {
				doubt = fmt.Sprintf("%s, and raftvip cannot read its file %s; if that has a virtual address of this cluster, the guard silences it", who, file)
			}
		}
	}
	return "", doubt
}

// manages names an address that a file of the process has, or returns "".
func (p Process) manages(file string, addresses []netip.Addr) (managed string, known bool) {
	if p.Root != "" { // includes would be looked up outside a container
		return p.mentions(filepath.Join(p.Root, file), addresses)
	}
	outline := config.LoadOutline(file, config.Options{ConfigID: p.ConfigID})
	if addr, found := firstShared(outline, addresses); found {
		return addr.String(), true
	}
	if outline.Partial { // the process may have read a file that has been renamed since
		return p.mentions(file, addresses)
	}
	return "", true
}

// firstShared returns an address that both a file and the cluster have.
func firstShared(file config.Outline, addresses []netip.Addr) (netip.Addr, bool) {
	for _, a := range file.Addresses {
		if slices.Contains(addresses, a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// mentions searches the text of a file for the addresses, and that of a directory of keepalived's own,
// which has the includes. A container's files are searched by a script of root, because the daemon's sandbox hides them.
func (p Process) mentions(file string, addresses []netip.Addr) (managed string, known bool) {
	if dir := filepath.Dir(file); strings.Contains(filepath.Base(dir), "keepalived") {
		file = dir
	}
	argv := []string{"grep", "-RiwFq"}
	for _, a := range addresses {
		argv = append(argv, "-e", a.String())
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), searchWithin)
	defer cancel()
	scripts := script.NewExecutor()
	serving.Go(func() { scripts.Serve(ctx) })
	r := scripts.Run(ctx, script.Command{Argv: append(argv, "--", file), User: "0", Own: p.Root == "" || os.Geteuid() != 0})
	switch {
	case r.Exited && r.Status == 0 && len(addresses) == 1:
		return addresses[0].String(), true
	case r.Exited && r.Status == 0:
		return "one of the virtual addresses", true
	}
	return "", r.Exited && r.Status == 1
}

// Unbalanced describes the loss if a file has virtual_server blocks and no keepalived runs LVS.
// Otherwise it returns "".
func Unbalanced(running []Process, c *config.Config) string {
	if len(c.VirtualServers) == 0 || slices.ContainsFunc(running, func(p Process) bool { return p.LVS }) {
		return ""
	}
	return fmt.Sprintf("nothing balances or checks the virtual_server at %s: raftvip has no LVS part; run keepalived --check beside it", c.VirtualServers[0])
}

// MigrateHint is the next step on a machine without a cluster where a keepalived speaks VRRP. Elsewhere it is "".
func MigrateHint(running []Process) string {
	if !slices.ContainsFunc(running, func(p Process) bool { return p.VRRP }) {
		return ""
	}
	return "keepalived runs on this machine; to see how raftvip would replace it, run: raftvip migrate --dry-run"
}

// Unprivileged describes a keepalived of FindUnprivileged that speaks VRRP. "raftvip migrate" does not replace it, because
// root would then run the commands of a file that its user may be able to change.
func Unprivileged(ofOtherUsers []Process) (Warning, bool) {
	i := slices.IndexFunc(ofOtherUsers, func(p Process) bool { return p.VRRP })
	if i < 0 {
		return Warning{}, false
	}
	return Warning{
		Text: fmt.Sprintf("%s (process %d) does not run as root, so raftvip migrate cannot replace it", ofOtherUsers[i].Name, ofOtherUsers[i].PIDs[0]),
		Fix:  `follow "By hand" in docs/migration-reference.md`,
	}, true
}
