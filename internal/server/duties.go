package server

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
)

// findLacks reports each node whose file lacks what another node runs for an address.
func (srv *Server) findLacks(found *verdict.List, s *state.State) {
	all, groups := srv.Reports.Seen(), srv.Daemon.Groups()
	for _, n := range s.SortedNodes() {
		var lack health.Lack
		var in []string
		removal := all[n.ID].Removal
		for _, t := range groups {
			l := health.LackOf(s, n.ID, health.In(t.ID, all))
			// A rolling removal must be able to finish. But it may be a mistake, so a standby must still be able to serve.
			retired := removal != nil && slices.Contains(removal.Instances, l.Instance)
			harmless := retired && l.OnlyChecks && !all[n.ID].In(t.ID).Owning
			if l.Instance != "" && !harmless && !s.Drained(n, t.ID) {
				lack, in = l, append(in, t.Name)
			}
		}
		if len(in) == 0 {
			continue
		}
		p := found.Add(verdict.FileLacks, n.Name, "the file of %s lacks %s", n.Name, lack)
		p.Groups = in
		p.Fix = filesForLack(lack, n.Name).Run("adapt the priority, then run on "+n.Name, "raftvip reload")
	}
}

// filesForLack says what to copy. A migrated node reads keepalived's file where it is, and its replacement must do so too.
func filesForLack(lack health.Lack, node string) hint.Hint {
	switch {
	case lack.MigratedHere:
		return hint.Say("copy %s of %s over keepalived's file on %s, with its scripts", lack.File, lack.Node, node)
	case lack.MigratedThere:
		return hint.Say(`copy %s and the other files that "raftvip token create" lists on %s to the same paths on %s`, lack.File, lack.Node, node)
	}
	return hint.Say("copy %s of %s to /etc/raftvip/raftvip.conf on %s, with its scripts", lack.File, lack.Node, node)
}

// findOnlyInFile reports each owner whose file has an address that the cluster lacks. keepalived would serve it.
func (srv *Server) findOnlyInFile(found *verdict.List, s *state.State) {
	all := srv.Reports.Seen()
	for _, n := range s.SortedNodes() {
		h := all[n.ID]
		owns := slices.ContainsFunc(h.All(), func(g health.GroupReport) bool { return g.Owning })
		if owns && len(h.OnlyInFile) > 0 {
			found.Add(verdict.OnlyInFile, n.Name, "no node serves %s: the file of the owner %s has it, but the cluster does not", display.SomeOf(h.OnlyInFile), n.Name)
		}
	}
}

// tokenWithFiles creates a token, and names what the new node needs from this one.
func (srv *Server) tokenWithFiles(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	token, err := srv.askForToken(ctx, in)
	file := srv.File.Config()
	// Without the drop-in, the keepalived of a machine from the same image starts at its next boot.
	dropIns := srv.Host.KeepalivedDropIns()
	if len(dropIns) > 0 || len(health.DutiesOf(file, srv.Node.LastKnownState().Instances).Instances) > 0 {
		token.Files = slices.Concat(file.Files, ownPrograms(file), dropIns)
	}
	return token, err
}

// ownPrograms returns the scripts of a file, without the programs that packages install.
func ownPrograms(file *config.Config) (paths []string) {
	add := func(argv []string) {
		if len(argv) == 0 || !filepath.IsAbs(argv[0]) {
			return
		}
		if !slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, filepath.Dir(argv[0])) {
			paths = append(paths, argv[0])
		}
	}
	addHooks := func(all config.Hooks) {
		for _, h := range all.All() {
			add(h.Argv)
		}
	}
	for _, s := range file.Scripts {
		add(s.Argv)
	}
	for _, in := range file.Instances {
		addHooks(in.Hooks)
	}
	for _, g := range file.SyncGroups {
		addHooks(g.Hooks)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
