package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// EnvCloudFaults is how many random faults TestCloudDeliversToTheNewestOwnerDespiteFaults makes.
const EnvCloudFaults = "RAFTVIP_CLOUD_FAULTS"

// cloudVerify is the verify_interval of newCloud.
const cloudVerify = 5 * time.Second

// cloudAgrees is how long a cloud may deliver to somebody else than the owner once it does what
// it is asked: a request that hangs, a pause, and the next look.
const cloudAgrees = 20 * time.Second

// A thief is a node that the cloud delivers to though another owns, which it had delivered to
// before in the same ownership.
type thief struct {
	name string
	had  time.Duration
}

// watchThieves looks until stop is closed, and returns the one that had the address longest.
func watchThieves(owner, holder func() string, stop <-chan struct{}) (worst thief) {
	var confirmed string // the owner, once the cloud has delivered to it
	var since time.Time  // when it last did
	for {
		select {
		case <-stop:
			return worst
		case <-time.After(50 * time.Millisecond):
		}
		switch o, h := owner(), holder(); {
		case o == "" || o == h:
			confirmed, since = o, time.Now()
		case o != confirmed:
			confirmed = "" // a new owner, which is not delivered to yet
		case time.Since(since) > worst.had:
			worst = thief{h, time.Since(since)}
		}
	}
}

// TestCloudDeliversToTheNewestOwnerDespiteFaults: whatever a cloud does wrong while owners come and go, it delivers to the newest
// one in the end, and nobody who has lost the address takes it back from there.
func TestCloudDeliversToTheNewestOwnerDespiteFaults(t *testing.T) {
	count, seed := 4, rand.Uint64()
	for env, set := range map[string]func(uint64){EnvCloudFaults: func(n uint64) { count = int(n) }, "RAFTVIP_SEED": func(n uint64) { seed = n }} {
		if text := os.Getenv(env); text != "" {
			set(get[uint64](t)(strconv.ParseUint(text, 10, 64)))
		}
	}
	t.Logf("RAFTVIP_SEED=%d", seed)
	dice := rand.New(rand.NewPCG(seed, 0))
	read, write, err := os.Pipe()
	must(t, err)
	defer write.Close()
	c, fake := newCloud(t, read)
	must(t, read.Close())
	cloud := func(f cloudfake.Faults) { must(t, json.NewEncoder(write).Encode(f)) }
	holder := func() string {
		lines := strings.Fields(fake.Output())
		if len(lines) == 0 {
			return ""
		}
		return lines[len(lines)-1]
	}
	// follows waits until the cloud delivers to whoever owns, and returns that node.
	follows := func(after string) (n *Node) {
		t.Helper()
		netlab.MustWait(t, cloudAgrees, "the cloud to deliver to the owner after "+after, func() error {
			h, err := c.Lab.Owner(vip4)
			if err == nil && h.Name() != holder() {
				err = fmt.Errorf("%s owns, and %s has it delivered", h, holder())
			}
			if err == nil {
				n = c.Node(h.Name())
			}
			return err
		})
		return n
	}
	faults := []struct {
		name string
		cloudfake.Faults
	}{
		{"nothing", cloudfake.Faults{}},
		{"a slow cloud", cloudfake.Faults{Latency: 500 * time.Millisecond}},
		{"too many requests", cloudfake.Faults{Throttle: 3, RetryAfter: time.Second}},
		{"answers that are lost", cloudfake.Faults{Lose: 2}},
		{"a request that hangs", cloudfake.Faults{Hang: 1}},
		{"old answers", cloudfake.Faults{Stale: 4}},
	}
	client := c.Lab.Client(0)
	stop, thieves := make(chan struct{}), make(chan thief, 1)
	go func() {
		thieves <- watchThieves(func() string {
			if h, err := c.Lab.Owner(vip4); err == nil {
				return h.Name()
			}
			return ""
		}, holder, stop)
	}()
	defer func() {
		close(stop)
		if worst := <-thieves; worst.had > cloudVerify {
			t.Errorf("the cloud delivered to %s for %v after it had delivered to a newer owner", worst.name, worst.had)
		}
	}()
	for range count {
		own := follows("the last one")
		f := faults[dice.IntN(len(faults))]
		cloud(f.Faults)
		cut := dice.IntN(4) == 0
		if cut { // the owner still owns, and cannot ask
			must(t, c.Lab.CutBoth(own.Host, client))
		}
		what := []string{"transfer", "kill", "freeze"}[dice.IntN(3)]
		t.Logf("%s of %s with %s, cut off from the cloud: %v", what, own.Name, f.name, cut)
		switch what {
		case "transfer":
			run(t, own, "transfer")
		case "kill":
			must(t, own.Kill())
		case "freeze":
			must(t, own.Daemon().Stop())
		}
		taker(t, c, c.Others(own))
		time.Sleep(time.Duration(dice.IntN(2000)) * time.Millisecond)
		switch what {
		case "kill":
			must(t, own.Start())
		case "freeze":
			must(t, own.Daemon().Cont())
		}
		must(t, c.Lab.Heal())
		cloud(cloudfake.Faults{})
		must(t, c.WaitFormed(bounded(t, time.Minute)))
		follows(what + " with " + f.name)
	}
}
