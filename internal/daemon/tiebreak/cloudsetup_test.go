package tiebreak_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestCloudTakesAStrangersAddressOnlyWithForce(t *testing.T) {
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		refused := func(err error) bool {
			return err != nil && strings.Contains(err.Error(), stranger) && strings.Contains(api.HintOf(err), "--force")
		}
		add := api.VIPRequest{Prefix: netip.PrefixFrom(daemontest.VIP.Next(), 24), Instance: "WEB"}
		p.Cloud.Assign(add.Prefix.Addr(), stranger)
		if _, err := daemontest.Call[api.Done](p.a, api.PathVIPAdd, add); !refused(err) {
			p.t.Fatalf("vip add returns %v", err)
		}
		p.Cloud.Assign(add.Prefix.Addr(), p.b.Name)
		daemontest.Must[api.Done](p.a, api.PathVIPAdd, add)
		time.Sleep(10 * time.Second)

		p.set(state.SetCommand{Cloud: new("")})
		time.Sleep(20 * time.Second)
		set := api.SetRequest{Set: state.SetCommand{Cloud: new("aws")}}
		p.Cloud.Assign(daemontest.VIP, stranger)
		if _, err := daemontest.Call[api.SetResult](p.a, api.PathSet, set); !refused(err) {
			p.t.Fatalf("set returns %v", err)
		}
		p.Cloud.Assign(daemontest.VIP, p.b.Name)
		daemontest.Must[api.SetResult](p.a, api.PathSet, set)
	})
}

func TestCloudWarnsOfAHookUntilTheFileNamesTheFencing(t *testing.T) {
	for block, warns := range map[string]bool{"": true, "cloud aws {\n driver aws\n fencing provider\n}\n": false} {
		inCloud(t, block+daemontest.File(100, "notify_master /bin/true"), func(p cloudPair) {
			if said := fmt.Sprint(p.set(state.SetCommand{Cloud: new("aws")}).Warnings); strings.Contains(said, "fencing fast") != warns {
				p.t.Errorf("with %q, set says %s", block, said)
			}
		})
	}
}

func TestServerOnATranslatedAddressIsAnOutage(t *testing.T) {
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		for _, m := range p.Machines {
			m.Units.Listen("haproxy", 80)
			m.Units.Bind("haproxy", daemontest.VIP)
		}
		p.track("haproxy")
		p.says(p.b, api.Healthy, "")
		p.set(state.SetCommand{Cloud: new("aws elastic_ip eipalloc-1")})
		time.Sleep(20 * time.Second)
		p.says(p.b, api.Outage, "listens only on")
		p.a.Units.Bind("haproxy", netip.IPv4Unspecified())
		time.Sleep(10 * time.Second)
		p.says(p.a, api.Degraded, "listens only on")
	})
}

func TestSingleWriterInTheCloudIsNotToldToDropItsGuard(t *testing.T) {
	inCloud(t, "cloud aws {\n driver aws\n fencing fast\n}\n"+daemontest.File(100), func(p cloudPair) {
		p.says(p.a, api.Degraded, "marks a single writer, which needs a register")
		_, err := daemontest.Call[api.Done](p.a, api.PathTiebreakSet, api.TiebreakRequest{Setting: "cloud"})
		if !strings.Contains(api.HintOf(err), "; name a register") {
			p.t.Errorf("tiebreak set cloud returns %v, and hints %q", err, api.HintOf(err))
		}
		for _, problem := range p.a.Status().Tiebreak.Problems {
			if !strings.HasPrefix(problem.Fix.String(), "name a register") {
				p.t.Errorf("the hint is %q", problem.Fix.String())
			}
		}
	})
}
