package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestHooksAfterABootWithoutQuorum: the last call of a former owner does not stay MASTER.
func TestHooksAfterABootWithoutQuorum(t *testing.T) {
	binary(t)
	t.Parallel()
	for _, ownership := range []string{"together", "separate"} {
		t.Run(ownership, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 3})
			for i, n := range c.Nodes {
				n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`raft {
    ownership %s
}
vrrp_script up {
    script "/usr/bin/test ! -e %s/down"
    timeout 30
}
vrrp_instance V {
    interface eth0
    priority %[3]d
    virtual_ipaddress { %[4]v/24 }
    track_script { up }
    notify "/bin/sh -c 'echo $2 >>%[2]s/states'" root
}
`, ownership, n.Dir, 110-i, vip4)))
			}
			must(t, c.Found(bounded(t, time.Minute)))
			n := c.Nodes[0]
			last := func(want string) {
				t.Helper()
				netlab.MustWait(t, 30*time.Second, "notify "+want, func() error {
					states, err := os.ReadFile(filepath.Join(n.Dir, "states"))
					if err == nil && !strings.HasSuffix(string(states), want+"\n") {
						err = fmt.Errorf("the calls were %q", states)
					}
					return err
				})
			}
			last("MASTER")
			for _, n := range c.Nodes {
				must(t, n.Kill())
			}
			must(t, n.Start())
			last("BACKUP")
			down := get[string](t)(n.WriteFile("down", ""))
			last("FAULT")
			must(t, os.Remove(down))
			must(t, c.Nodes[1].Start())
			last("MASTER")
		})
	}
}
