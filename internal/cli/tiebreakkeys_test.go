package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRepeatedSetupAddsNoKeyTwice(t *testing.T) {
	home := t.TempDir()
	lb1, lb2 := api.TiebreakLogin{Name: "lb1", Refused: bytes.Repeat([]byte{0xfb}, 32)}, api.TiebreakLogin{Name: "lb2", Refused: make([]byte, 32)}
	for _, nodes := range [][]api.TiebreakLogin{{lb1}, {lb1, lb2}, {lb1, lb2}} {
		line, err := authorizeLine("", nodes) // without a user, the line goes to $HOME
		testutil.Must(t, err)
		sh := exec.Command("sh", "-c", line)
		sh.Env = append(os.Environ(), "HOME="+home)
		if out, err := sh.CombinedOutput(); err != nil {
			t.Fatalf("sh -c %q failed: %v: %s", line, err, out)
		}
	}
	keys, err := os.ReadFile(filepath.Join(home, ".ssh/authorized_keys"))
	if err != nil || strings.Count(string(keys), "raftvip@lb1\n") != 1 || strings.Count(string(keys), "raftvip@lb2\n") != 1 {
		t.Errorf("authorized_keys has %q, %v; want one line for each node", keys, err)
	}
}
