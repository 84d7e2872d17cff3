package configfile

import (
	"log/slog"
	"net"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// ListenSocket makes the control socket that the raft block describes. A group that the machine
// does not have is only logged: it must not keep a voter from starting.
func ListenSocket(r config.Raft, log *slog.Logger) (net.Listener, error) {
	access, err := api.NewAccess(r.SocketGroup, r.SocketReadAll)
	if err != nil {
		log.Warn("cannot set the Unix group of the control socket", "error", err)
	}
	return access.Listen(r.Socket)
}
