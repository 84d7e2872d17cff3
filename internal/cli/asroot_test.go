package cli

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestSudoHintCanBePastedAndHasNoToken(t *testing.T) {
	if got := api.HintOf(withSudo(fs.ErrPermission, []string{"raftvip", "backup", "it's mine"})); got != `run as root: sudo raftvip backup 'it'\''s mine'` {
		t.Error(got)
	}
	if got := api.HintOf(withSudo(errNeedsRoot, []string{"raftvip", "join", "lb1", "--token=secret"})); strings.Contains(got, "secret") {
		t.Error(got)
	}
	if got := api.HintOf(withSudo(fs.ErrNotExist, nil)); got != "" {
		t.Error(got)
	}
}
