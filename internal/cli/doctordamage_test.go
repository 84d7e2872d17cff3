package cli_test

import (
	"context"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/internal/cli"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

type noDaemon struct{}

func (noDaemon) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func TestDoctorFindsDamageWithoutTheDaemon(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	operate(t, func(o operator) {
		m := o.Start(dt.File(100))[0]
		o.AwaitOwner(dt.VIP, m)
		m.Stop()
		o.must(m.CopyDir(dir))
	})
	sound := testutil.FilesIn(t, dir)
	for name, change := range map[string][2]string{
		"":                     {},
		"raft/default/raft.db": {dt.VIP.String(), "192.0.2.104"},
		"cluster.json":         {"300000000", "100000000"},
	} {
		want := maps.Clone(sound)
		if name != "" {
			want[name] = strings.ReplaceAll(want[name], change[0], change[1])
		}
		for file, text := range want {
			testutil.WriteFile(t, filepath.Join(dir, file), text, 0o600)
		}
		var out strings.Builder
		code := cli.RunOn(noDaemon{}, []string{"doctor", "--data-dir", dir}, &out, &out)
		said := out.String()
		fails := code == 1 && strings.Contains(said, filepath.Join(dir, name)) && strings.Contains(said, "token create --replace")
		if fails != (name != "") || !maps.Equal(testutil.FilesIn(t, dir), want) {
			t.Errorf("with damage in %q, doctor says:\n%s\nwant the file and the remedy only for damage, and no change", name, said)
		}
	}
}
