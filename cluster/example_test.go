package cluster_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"os"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
)

// This example runs a cluster of one node and adds a virtual address to the replicated state.
// The node has no Options.Sink, so it puts no address on an interface.
func Example() {
	dir := initDataDir("lb1") // stands for: raftvip init --name lb1 --data-dir DIR
	defer os.RemoveAll(dir)

	data, err := store.OpenDataDir(dir)
	if err != nil {
		log.Fatal(err)
	}
	defer data.Close()
	id, err := data.Identity()
	if err != nil {
		log.Fatal(err)
	}
	listener, err := cluster.Listen("127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	node, err := cluster.OpenNode(cluster.Options{
		DataDir:   data,
		Identity:  id,
		Listener:  listener,
		Advertise: listener.Addr().String(),
		Heartbeat: 300 * time.Millisecond,
	})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	done := make(chan error)
	go func() { done <- node.Run(ctx) }()

	// Wait until the node has elected itself and bootstrapped the cluster. Take the channel
	// before reading the state, so that no change is missed.
	for changed := node.Changed(); !node.State().Founded(); changed = node.Changed() {
		select {
		case <-changed:
		case err := <-done:
			log.Fatal("the node stopped: ", err)
		}
	}

	err = node.Apply(ctx, state.Command{AddVIP: &state.VIPCommand{
		Instance: "web",
		Group:    state.DefaultGroup,
		Address:  state.Address{Prefix: netip.MustParsePrefix("192.0.2.10/24")},
	}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("member:", node.State().SortedNodes()[0].Name)
	fmt.Println("addresses:", node.State().VirtualAddresses())

	stop()
	if err := <-done; err != nil {
		log.Fatal(err)
	}
	// Output:
	// member: lb1
	// addresses: [192.0.2.10]
}
