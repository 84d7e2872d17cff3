package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/settings"
)

var cloudInstances = []state.Instance{{Name: "default", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.50/32")}}}}

func TestPlainInitInACloudNamesTheFlag(t *testing.T) {
	file := &config.Config{}
	if err := refuseIgnoredARP(machine.HetznerCloud, file, cloudInstances); !strings.Contains(api.HintOf(err), "--cloud hetzner") {
		t.Errorf("without the flag: %v", err)
	}
	if err := refuseIgnoredARP(machine.HetznerCloud, file.Under(state.Settings{Cloud: "hetzner"}), cloudInstances); err != nil {
		t.Errorf("with the flag: %v", err)
	}
}

func TestSingleWriterInACloudIsToldOfARegister(t *testing.T) {
	file := new(config.Config).Under(state.Settings{Cloud: "aws", Require: "http://127.0.0.1/"})
	got := settings.CloudWarnings(state.SetCommand{Cloud: new("aws")}, file, cloudInstances, state.Tiebreak{})
	if len(got) != 1 || !strings.Contains(got[0], "needs a register") {
		t.Errorf("warnings %q", got)
	}
}
