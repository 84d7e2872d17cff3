package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/internal/config"
)

func TestRestoreFiles(t *testing.T) {
	const packaged, instance = "raft {\n}\n", "vrrp_instance A {\n virtual_ipaddress { 192.0.2.10 }\n}\n"
	for _, c := range []struct{ own, saved, want, says string }{
		{packaged, instance, instance, "is restored"},
		{"raft {\n guard nft\n}\n", instance, "raft {\n guard nft\n}\n", "NOT in force: this machine has its own"},
		{packaged, "raft {\n node_id old\n}\n" + instance, packaged, "NOT in force: its configuration sets node_id"},
	} {
		path, data := filepath.Join(t.TempDir(), "raftvip.conf"), t.TempDir()
		if err := os.WriteFile(path, []byte(c.own), 0o600); err != nil {
			t.Fatal(err)
		}
		own, _ := config.Load(path, config.Options{})
		var said strings.Builder
		err := restoreFiles(&said, &said, &backup.Backup{Files: []backup.File{{Path: "../saved.conf", Content: []byte(c.saved)}}}, own, path, data)
		got, _ := os.ReadFile(path)
		copies, _ := filepath.Glob(data + "/restored-*/saved.conf")
		if err != nil || string(got) != c.want || !strings.Contains(said.String(), c.says) || len(copies) != 1 {
			t.Errorf("%+v: %v, file %q, copies %v, said %s", c, err, got, copies, &said)
		}
	}
}
