package server

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
)

// tokenWithFiles creates a token, and names what the new node needs from this one.
func (srv *Server) tokenWithFiles(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	token, err := srv.askForToken(ctx, in)
	file := srv.file()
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
