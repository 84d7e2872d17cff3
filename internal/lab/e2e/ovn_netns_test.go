//go:build nightly

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// startOVN puts a fleet on OVN with the security group of OpenStack's page, less one protocol.
func (f *fleet) startOVN(without string) *netlab.OVN {
	o := get[*netlab.OVN](f.t)(f.lab.StartOVN(f.ctx, privateVIP))
	must(f.t, o.AdmitPort(f.ctx, "tcp", "80"))
	page := string(get[[]byte](f.t)(os.ReadFile(filepath.Join(repository, "docs/cloud/openstack.md"))))
	for _, rule := range regexp.MustCompile(`rule create .*--protocol (\w+)(?: --dst-port (\d+))?`).FindAllStringSubmatch(page, -1) {
		if protocol, port := rule[1], rule[2]; port != "" {
			must(f.t, o.AdmitPort(f.ctx, protocol, port))
		} else if protocol != without {
			must(f.t, o.AdmitProtocol(f.ctx, protocol))
		}
	}
	return o
}

// answeredBy waits until a machine's HAProxy answers the client.
func (f *fleet) answeredBy(m *netlab.Machine) {
	f.t.Helper()
	f.eventually(m.Name+" to answer the client", func() error {
		_, err := f.lab.Client(0).Exec(f.ctx, "sh", "-c", "curl -s --noproxy '*' -m 1 "+privateVIP.String()+" | grep "+m.Name)
		return err
	})
}

func TestOVNFailsOverAsThePageSays(t *testing.T) {
	f := newCloudFleet(t)
	o, lb1, lb2 := f.startOVN(""), f.machines[0], f.machines[1]
	for _, m := range f.machines {
		must(t, o.AllowAddress(f.ctx, m.Host))
	}
	g := f.guide("docs/cloud/openstack.md")
	g.next()
	f.answeredBy(lb1)
	g.next()
	g.take() // the floating IP has its own test
	f.answeredBy(lb2)
	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	t.Log(f.run(lb1, "raftvip doctor"))
	must(t, lb2.LosePower())
	f.answeredBy(lb1)
}

func TestOVNWithMistakesIsNotHealthy(t *testing.T) {
	f := newCloudFleet(t)
	o, lb1, lb2 := f.startOVN("112"), f.machines[0], f.machines[1]
	must(t, o.AllowAddress(f.ctx, lb1.Host))
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --vip 10.0.0.50/24 --service haproxy --now"))+" --now")
	f.prints(lb1, "raftvip status", "protocol 112")
	must(t, o.AdmitProtocol(f.ctx, "112"))
	f.prints(lb1, "raftvip status", "tiebreak lan")
	f.run(lb1, "raftvip transfer")
	f.prints(lb1, "raftvip status", "but clients may be unserved: not verified: the owner lb2")
	must(t, o.AllowAddress(f.ctx, lb2.Host))
	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	f.answeredBy(lb2)
}

func TestOVNDrillSaysWhatAClientLoses(t *testing.T) {
	f := newCloudFleet(t)
	o, lb1, lb2 := f.startOVN(""), f.machines[0], f.machines[1]
	for _, m := range f.machines {
		must(t, o.AllowAddress(f.ctx, m.Host))
	}
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --vip 10.0.0.50/24 --service haproxy --now"))+" --now")
	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	f.answeredBy(lb1)
	var lost atomic.Int64
	stop := repeatUntil(requestEvery, func() {
		if conn, err := (dialer{from: f.lab.Client(0), to: privateVIP, port: 80}).dial(900 * time.Millisecond); err != nil {
			lost.Add(int64(requestEvery))
		} else {
			conn.Close()
		}
	})
	defer stop()
	var result api.DrillResult
	must(t, json.Unmarshal([]byte(f.run(lb1, "raftvip drill --json")), &result))
	stop()
	t.Logf("the client lost %v; the drill says %+v", time.Duration(lost.Load()), result.Moves)
	if stated := result.Moves[0].Gap + result.Moves[1].Gap; stated > time.Duration(lost.Load()).Seconds()+1 {
		t.Errorf("the drill states %.1f s", stated)
	}
}
