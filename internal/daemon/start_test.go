package daemon_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestDaemonWithoutAClusterWaitsAndSaysWhy(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		m := w.Add(daemontest.File(100))
		m.Start()
		if st := m.Status(); st.Phase == "" || st.Health.State == api.Healthy || !mentions(m.Events(), "systemd waiting") {
			t.Errorf("the phase is %q, the health %v", st.Phase, st.Health)
		}
		_, err := daemontest.Call[api.ReloadResult](m, api.PathReload, api.ReloadRequest{})
		if refusal, ok := errors.AsType[*state.Refusal](err); !ok || refusal.Code != state.CodeNotReady {
			t.Errorf("a command gets %v", err)
		}
		m.Init()
		w.AwaitOwner(daemontest.VIP, m)
	})
}

func TestStartWithABrokenFileUsesTheLastGoodOne(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		all[0].Stop()
		all[0].WriteConfig(daemontest.File(50, "priority many"))
		all[0].Start()
		w.AwaitOwner(daemontest.VIP, all[0])
		if refused := all[0].Status().Config.Error; !strings.Contains(refused, "last good configuration") {
			t.Errorf("status says %q", refused)
		}
		all[0].WriteConfig(daemontest.File(50)) // and no reload
		w.AwaitOwner(daemontest.VIP, all[1])
		w.AwaitHealthy(all...)
	})
}

func TestNodeWithoutAnyGoodFileVotesButDoesNotOwn(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(200, "priority many"))
		all[0].PowerOff()
		w.AwaitOwner(daemontest.VIP, all[1])
		all[1].Stop()
		time.Sleep(5 * time.Second)
		if got := w.Owner(daemontest.VIP); got != nil {
			t.Errorf("%v owns", got)
		}
	})
}

func TestWitnessVotesAndNeverOwns(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		witness := w.Add(daemontest.File(250))
		if err := witness.Join(all[0], daemontest.JoinOptions{Witness: true}); err != nil {
			t.Fatal(err)
		}
		witness.Start()
		w.AwaitVoters(all[0], all[1], witness)
		w.AwaitHealthy(all[0], all[1], witness)
		all[0].PowerOff()
		w.AwaitOwner(daemontest.VIP, all[1])
		if events := witness.Events(); mentions(events, "add ") {
			t.Errorf("the witness did %q", events)
		}
	})
}

func TestRecoveryRestartsTheDaemonInItsProcess(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		all[0].PowerOff()
		all[1].PowerOff()
		time.Sleep(15 * time.Second)
		survivor, before := all[2], all[2].Daemon()
		survivor.Events()
		daemontest.Must[api.Done](survivor, api.PathRecover, api.RecoverRequest{Survivors: []string{survivor.Name}})
		w.AwaitOwner(daemontest.VIP, survivor)
		if events := survivor.Events(); survivor.Daemon() == before || mentions(events, "systemd stopping") {
			t.Errorf("a new daemon runs: %t; the events are %q", survivor.Daemon() != before, events)
		}
	})
}

func TestPeersAndSecretFileBootstrapWithoutACommand(t *testing.T) {
	secret := secretFile(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		raft := "raft {\n peers 192.0.2.1 192.0.2.2 192.0.2.3\n secret_file " + secret + "\n}\n"
		all := []*daemontest.Machine{w.Add(raft + daemontest.File(50)), w.Add(raft + daemontest.File(150)), w.Add(raft + daemontest.File(100))}
		for _, m := range all {
			m.Start()
		}
		w.AwaitOwner(daemontest.VIP, all[1])
		w.AwaitHealthy(all...)

		all[0].Stop()
		all[0].WriteConfig(strings.Replace(raft, secret, secretFile(t), 1) + daemontest.File(50))
		all[0].Start()
		if err := all[0].Wait(); err == nil || !strings.Contains(err.Error(), "another cluster") {
			t.Errorf("with the secret of another cluster: %v", err)
		}
	})
}

func secretFile(t *testing.T) string {
	return testutil.WriteFile(t, filepath.Join(t.TempDir(), "secret"), pki.NewSecret().Text(), 0o600)
}
