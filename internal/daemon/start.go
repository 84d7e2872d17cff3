package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/startup"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/node/advertise"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

const (
	// startAgain is the pause before a start is tried again, fileAgain before a file is read
	// again that had errors at the start.
	startAgain = time.Second
	fileAgain  = 2 * time.Second
)

// Start is New for a machine that is not ready yet: what is missing, such as an address or a
// mounted disk, is waited for, since a voter that ends may cost the cluster its majority. The
// control socket answers meanwhile what is waited for, and so do systemd and the log. now,
// which may be nil, ends a pause.
func Start(ctx context.Context, s configfile.Settings, log *slog.Logger, now <-chan os.Signal) (*Daemon, error) {
	var w *startup.Waiting
	defer func() { w.End() }()
	for {
		d, err := New(s, log)
		if err == nil || ends(err, w != nil) {
			return d, err
		}
		if w == nil {
			w = startup.New(s, log)
		}
		w.Say(err)
		systemd.Alive()
		select {
		case <-ctx.Done():
			return nil, err
		case <-now:
		case <-time.After(startAgain):
		}
	}
}

// errOtherSecret says that the secret file is another cluster's than the data directory.
var errOtherSecret = errors.New("the secret is that of another cluster")

// ends tells whether nothing that comes by itself would let this process be the node: another
// one is, the identity is not this machine's, its log is lost, or it may not do what it has to.
// waited: the process has waited already.
func ends(err error, waited bool) bool {
	var moved *store.OtherMachineError
	var other *store.OtherClusterError
	switch {
	case errors.Is(err, store.ErrEmptyDataDir):
		return !systemd.Listens() // who types "run" is told at once; a service waits for init or join
	case errors.Is(err, store.ErrDataDirInUse):
		return !waited // else by init or join, for which it was waited
	case errors.As(err, &moved), errors.As(err, &other), errors.Is(err, fs.ErrPermission):
		return true
	}
	for _, end := range []error{store.ErrDamaged, store.ErrLogLost, store.ErrRolledBack, guard.ErrInUse, dataplane.ErrNotPermitted, errOtherSecret} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// awaitFile puts the configuration file in force as soon as it has none of the errors that it
// had at the start.
func (d *Daemon) awaitFile(ctx context.Context) {
	ticks := wait.NewTicker(fileAgain)
	defer ticks.Stop()
	for d.file.Refused() != "" {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		d.reloading.Lock()
		if d.file.Mended(d.takesMended) {
			d.log.Info("the configuration file is in force: its errors are gone")
		}
		d.reloading.Unlock()
	}
}

// takesMended tells whether this daemon can run by a file whose errors are gone, and puts its
// certificates in force if so.
func (d *Daemon) takesMended(c *config.Config) bool {
	if d.node == nil {
		return needsNoCluster(c)
	}
	external, err := server.LoadTLS(c.Raft.TLS, d.node.Self().Name)
	if err == nil {
		d.node.SetExternal(external)
	}
	return err == nil
}

// mayListen looks whether this node has an address for the others, and one to listen on, before
// anything is taken hold of.
func mayListen(id store.Identity, c *config.Config) error {
	if _, err := advertise.Address(id, c, nil, placement.FileAddresses(c)); err != nil {
		return err
	}
	ln, err := net.Listen("tcp", advertise.Listen(id, c))
	if err != nil {
		return nil // OpenNode says it better
	}
	return ln.Close()
}
