package openstack_test

import (
	"fmt"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/openstack"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

const cloudsYAML = `
clouds:
  openstack:
    auth_type: v3applicationcredential
    auth: {auth_url: %s/identity/, application_credential_id: "1", application_credential_secret: secret}
    region_name: one
`

func TestContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"floating IP": {Address: cloudtest.Address("198.51.100.7", "floating_ip"), Next: "b", Swaps: true},
		"pair":        {Address: cloudtest.Address("10.0.0.50", "allowed_address_pair")},
	} {
		c.Maker = cloud.Maker{New: openstack.New, Reads: openstack.Reads}
		c.New = func() cloudtest.World {
			return cloudfake.NewOpenStack([]string{"198.51.100.7", "198.51.100.8"}, "10.0.0.60", "10.0.1.0/24")
		}
		c.Settings = func(url, machine string) message.Cloud {
			return message.Cloud{Metadata: url + "/machine/" + machine, Credentials: fmt.Sprintf(cloudsYAML, url)}
		}
		c.Self = "a"
		t.Run(name, c.Check)
	}
}
