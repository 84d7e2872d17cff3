package cli

import (
	"cmp"
	"context"
	"net"
	"os"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// globals are the flags that every command has.
type globals struct {
	config, configID, dataDir, socket string
	json                              bool
	// allConfig: a missing include is an error.
	allConfig bool
	// notes: check-config also prints what needs no action.
	notes bool
	// stage is the step of a migration at which the file is read.
	stage config.Stage
	// dialer reaches the control socket. systemd is set if systemd runs this machine.
	dialer  api.Dialer
	systemd bool
}

// settings merges flags and environment; a flag wins.
func (g *globals) settings() configfile.Settings {
	return configfile.Settings{
		ConfigPath: cmp.Or(g.config, os.Getenv("RAFTVIP_CONFIG")), ConfigID: g.configID, AllIncludes: g.allConfig,
		DataDir: cmp.Or(g.dataDir, os.Getenv("RAFTVIP_DATA_DIR")), Socket: cmp.Or(g.socket, os.Getenv("RAFTVIP_SOCKET")),
		Program: version, Stage: g.stage,
	}
}

// client returns a client of the daemon. The configuration file is only read
// for the socket's path, so a file with errors does not stop "raftvip status".
func (g *globals) client() *api.Client {
	s := g.settings()
	if s.Socket == "" {
		s.Socket = s.Raft().Socket
	}
	return api.NewClientOver(cmp.Or[api.Dialer](g.dialer, new(net.Dialer)), s.Socket)
}

// status asks the daemon for its status, and prints nothing while it waits.
func (g *globals) status(ctx context.Context) (st api.Status, err error) {
	err = g.client().Call(ctx, api.PathStatus, struct{}{}, &st)
	return st, err
}
