package preflight

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

func TestCloudTrialNamesAMissingToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	file := &config.Config{Clouds: []*config.Cloud{{Settings: message.Cloud{Name: "hetzner", Credentials: path}}}}
	noDriver := announce.Config{OpenCloud: func(message.Cloud) announce.Driver { return nil }}
	_, err := CloudTrial{Cloud: "hetzner", File: file}.run(t.Context(), noDriver, nil)
	if err == nil || !strings.Contains(err.Error(), "needs an API token") || !strings.HasSuffix(api.HintOf(err), "-m 600 /dev/stdin "+path) {
		t.Errorf("%v; hint %q", err, api.HintOf(err))
	}
}
