package digitalocean_test

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/digitalocean"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func TestContract(t *testing.T) {
	for _, a := range []string{"198.51.100.7", "2001:db8::7"} {
		t.Run(a, cloudtest.Contract{
			Maker: cloud.Maker{New: digitalocean.New},
			New: func() cloudtest.World {
				return cloudfake.NewDigitalOcean("198.51.100.7", "198.51.100.8", "2001:db8::7")
			},
			Address: message.Address{Address: netip.MustParseAddr(a), Words: []string{"reserved_ip"}},
			Self:    "1", Next: "2", Slow: true,
			Settings: func(url, machine string) message.Cloud {
				return message.Cloud{Endpoint: url, Metadata: url + "/machine/" + machine, Credentials: "token\n"}
			},
		}.Check)
	}
}
