package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A guided is a pair of machines on which somebody does what the guide of HAProxy Enterprise's
// VRRP module says.
type guided struct {
	lab *netlab.Lab
	on  map[string]*netlab.Machine
}

const hapeeFile = "/etc/hapee-extras/hapee-vrrp.cfg"

// TestHapeeGuide is docs/hapee.md and the guide itself, with the files that the module ships: first as
// a pair, then with a witness.
func TestHapeeGuide(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	page := strings.Split(string(get[[]byte](t)(os.ReadFile(filepath.Join("..", "..", "..", "docs", "hapee.md")))), "\n## ")
	g := &guided{lab: netlab.ForTest(t, netlab.Options{}), on: make(map[string]*netlab.Machine)}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for _, m := range get[[]*netlab.Machine](t)(Boot(ctx, g.lab, path, shippedUnit)) {
		g.on[m.Name] = m
	}
	for _, name := range []string{"lb1", "lb2"} {
		must(t, g.on[name].Install(examples+"hapee-"+name+".cfg", hapeeFile, 0o644))
		g.types(ctx, t, name, "cp /bin/sleep /usr/local/bin/hapee-lb", "cp /bin/sleep /usr/local/bin/sshd")
		g.balance(ctx, t, name)
		g.types(ctx, t, name, "setsid sshd infinity >/dev/null 2>&1 </dev/null &")
		follow(ctx, t, g.on, strings.ReplaceAll(page[0], "lb1#", name+"#"))
	}

	follow(ctx, t, g.on, page[1])
	g.active(ctx, t, "lb1", 107)
	g.fails(ctx, t)
	g.manual(ctx, t)

	follow(ctx, t, g.on, page[2])
	g.active(ctx, t, "lb1", 107)
	g.fails(ctx, t)
	g.manual(ctx, t)
	g.types(ctx, t, "lb2", "! raftvip status | grep drift") // a node's own priority is none
	// A standby is given a higher priority.
	g.types(ctx, t, "lb2", "sed -i 's/priority 100/priority 110/' "+hapeeFile, "systemctl reload hapee-extras-vrrp")
	g.active(ctx, t, "lb2", 116)
	// The active node is silent.
	must(t, g.on["lb2"].PowerOff())
	g.active(ctx, t, "lb1", 107)
}

func (g *guided) types(ctx context.Context, t *testing.T, name string, commands ...string) {
	t.Helper()
	for _, c := range commands {
		get[string](t)(g.on[name].Must(ctx, c))
	}
}

func (g *guided) balance(ctx context.Context, t *testing.T, name string) {
	t.Helper()
	g.types(ctx, t, name, "setsid hapee-lb infinity >/dev/null 2>&1 </dev/null &")
}

// fails has the check of the load balancer fail on the active node, and mends it.
func (g *guided) fails(ctx context.Context, t *testing.T) {
	t.Helper()
	g.types(ctx, t, "lb1", "pkill hapee-lb")
	g.active(ctx, t, "lb2", 106)
	g.balance(ctx, t, "lb1")
	g.active(ctx, t, "lb1", 107)
}

// manual is the guide's manual failover, and the way back.
func (g *guided) manual(ctx context.Context, t *testing.T) {
	t.Helper()
	g.types(ctx, t, "lb1", "sed -i 's/priority 101/priority 90/' "+hapeeFile, "systemctl restart hapee-extras-vrrp")
	g.active(ctx, t, "lb2", 106)
	g.types(ctx, t, "lb1", "sed -i 's/priority 90/priority 101/' "+hapeeFile, "systemctl restart hapee-extras-vrrp")
	g.active(ctx, t, "lb1", 107)
}

// active waits until a node alone answers for both addresses, and systemctl tells what the guide has
// its reader look for.
func (g *guided) active(ctx context.Context, t *testing.T, name string, priority int) {
	t.Helper()
	for _, vip := range hapeeVIPs {
		get[*netlab.Host](t)(g.lab.WaitOwner(ctx, vip, g.on[name].Host))
	}
	says := []string{
		"active (running)", "(vrrp_1) Entering MASTER STATE",
		fmt.Sprintf("Status: \"vrrp_1 MASTER, priority %d, announced 10.99.0.50 on eth0 and 1 more\"", priority),
	}
	netlab.MustWait(t, time.Minute, "systemctl status on "+name, func() error {
		o, err := g.on[name].Run(ctx, "systemctl status hapee-extras-vrrp --no-pager --lines 100")
		for _, text := range says {
			if err == nil && !strings.Contains(o.Stdout, text) {
				err = fmt.Errorf("%q is not in %v", text, o)
			}
		}
		return err
	})
}
