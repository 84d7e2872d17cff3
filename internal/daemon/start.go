package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/startup"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

const (
	// startAgain is the pause before a start is retried. fileAgain is the pause before a file that
	// had errors at the start is read again.
	startAgain = time.Second
	fileAgain  = 2 * time.Second
)

// Start is New for a machine that may not be ready yet. It waits for what is missing, such as an
// address or a mounted disk, because a voter that exits may cost the cluster its majority.
// Meanwhile the control socket, systemd and the log give the reason. now, which may be nil, ends a
// pause early.
func Start(ctx context.Context, s configfile.Settings, env Env, now <-chan os.Signal) (*Daemon, error) {
	s.Files = env.Files
	var w *startup.Waiting
	defer func() { w.End() }()
	for {
		d, err := New(s, env)
		if err == nil || ends(err, w != nil, env.Service.Listens()) {
			return d, DamageHint(err)
		}
		if w == nil {
			w = startup.New(s, env.Log, env.Service, env.Network.ListenControl, env.Machine.Keepalived)
		}
		w.Say(err, errors.Is(err, store.ErrEmptyDataDir))
		env.Service.Alive()
		select {
		case <-ctx.Done():
			return nil, err
		case <-now:
		case <-time.After(startAgain):
		}
	}
}

// DamageHint adds the remedy to the error of a damaged data directory.
func DamageHint(err error) error {
	const replace = `move the data directory away, and paste here the line that "raftvip token create --replace" prints on a member ` +
		`(with peers and secret_file, just start the daemon); without a running member, keep the directory, and see docs/recovery.md#a-damaged-data-directory`
	switch {
	case errors.Is(err, store.ErrLogLost):
		return api.WithHint(err, "this node must not vote under its old identity: "+replace)
	case errors.Is(err, store.ErrDamaged):
		return api.WithHint(err, `if that file is "secret", copy it from another node; otherwise `+replace)
	}
	return err
}

// errOtherSecret means that the secret file and the data directory belong to different clusters.
var errOtherSecret = errors.New("the secret belongs to another cluster")

// ends reports whether waiting cannot help: another process is this node, the identity belongs to
// another machine, the log is lost, or a permission is missing. waited says whether the process has
// already waited.
func ends(err error, waited, isService bool) bool {
	var moved *store.OtherMachineError
	var other *store.OtherClusterError
	switch {
	case errors.Is(err, store.ErrEmptyDataDir):
		return !isService // an operator who types "run" gets the error at once; a service waits for init or join
	case errors.Is(err, store.ErrDataDirInUse):
		return !waited // after a wait, init or join holds the directory
	case errors.As(err, &moved), errors.As(err, &other), errors.Is(err, fs.ErrPermission):
		return true
	}
	for _, end := range []error{store.ErrDamaged, store.ErrLogLost, guard.ErrInUse, dataplane.ErrNotPermitted, errOtherSecret} {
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
		if d.file.ApplyIfFixed(d.acceptsFixedFile) {
			d.log.Info("the configuration file no longer has errors and was applied")
		}
		d.reloading.Unlock()
	}
}

// acceptsFixedFile reports whether this daemon can run with a file whose errors were fixed. If so,
// it loads the file's certificates.
func (d *Daemon) acceptsFixedFile(c *config.Config) bool {
	if d.node == nil {
		return needsNoCluster(c)
	}
	external, err := preflight.LoadTLS(c.Raft.TLS, d.node.Self().Name)
	if err == nil {
		d.node.SetExternal(external)
	}
	return err == nil
}
