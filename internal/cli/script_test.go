package cli

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestMain(m *testing.M) {
	configfile.Root = "/nonexistent"
	findKeepalived = func() []keepalived.Process { return nil }
	if filepath.Base(os.Args[0]) != "raftvip" { // a script sets these for its commands
		for _, name := range []string{"RAFTVIP_CONFIG", "RAFTVIP_DATA_DIR", "RAFTVIP_SOCKET", "RAFTVIP_TOKEN"} {
			os.Unsetenv(name)
		}
	}
	testscript.Main(m, map[string]func(){
		"raftvip": func() { os.Exit(run(os.Args[1:])) },
	})
}

// TestScripts runs the commands as an operator does, without a cluster around
// them. What needs a network is in package e2e.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(e *testscript.Env) error {
			e.Setenv("RAFTVIP_DATA_DIR", e.WorkDir+"/data")
			e.Setenv("RAFTVIP_SOCKET", e.WorkDir+"/sock")
			e.Setenv(machine.EnvDMI, e.WorkDir+"/dmi")
			return writeBackups(e.WorkDir)
		},
	})
}

// writeBackups leaves what recover.txt begins from: the state of a cluster that nobody is in,
// whose one node was at an address where nothing listens.
func writeBackups(dir string) error {
	secret := pki.NewSecret()
	s, err := state.New().Apply(state.Command{At: time.Now(), Found: &state.BootstrapCommand{
		ClusterID: secret.ClusterID(), Node: state.NodeRecord{ID: "lb1-00000001", Name: "lb1", Address: "127.0.0.1:1"},
		Heartbeat: time.Second, Level: state.FeatureLevel,
		Instances: []state.Instance{{Name: "default", Group: state.DefaultGroup, Addresses: []state.Address{{Prefix: netip.MustParsePrefix("192.0.2.10/24")}}}},
	}}, 2)
	if err != nil {
		return err
	}
	b := backup.Backup{ClusterID: secret.ClusterID(), Node: "lb1", Made: time.Now(), Logs: []backup.Log{{Term: 2, Index: 2, Newest: 2, State: s}}}
	for _, name := range []string{"plain.backup", "secret.backup"} {
		data, err := b.Encode()
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			return err
		}
		b.Secret = secret.Text()
	}
	return nil
}
