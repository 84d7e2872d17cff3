//go:build sim

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// uplinkWeight is what a node's priorities lose without its uplink. Without its backend it is in fault.
const uplinkWeight = 25

// A node is a machine with what the simulation expects of it.
type node struct {
	*daemontest.Machine
	w       *world
	witness bool
	// priorities are those of the instances, one for each of vips.
	priorities []int
	// penalty and unfit are what the fault that lasts means for the choice of an owner.
	penalty int
	unfit   bool
	disk    disk
	// logRead is not nil while nobody reads the node's log, and is closed when that ends.
	logRead chan struct{}
	// loaded is the file that the daemon has last accepted, or "" before its first start.
	loaded    string
	reloading bool
}

// file returns the configuration with the node's priorities and the world's peers and ownership.
func (n *node) file() string {
	var text strings.Builder
	fmt.Fprintf(&text, "raft {\n heartbeat_timeout %v\n ownership %s\n peers %s\n}\n", heartbeat, n.w.ownership, strings.Join(n.w.peers, " "))
	hook := ""
	if n.w.Hosting != nil {
		hook = daemontest.MoveHook + "\n"
	}
	for i, priority := range n.priorities {
		fmt.Fprintf(&text, "vrrp_instance V%d {\n interface %s\n virtual_router_id %[1]d\n priority %[3]d\n virtual_ipaddress {\n %v/24\n }\n"+
			" track_interface {\n uplink weight -%d\n backend\n }\n%s}\n", i+1, daemontest.Link, priority, vips[i], uplinkWeight, hook)
	}
	return text.String()
}

// instances returns what the file asks of the cluster.
func (n *node) instances() []state.Instance {
	file, problems := config.LoadBytes("raftvip.conf", []byte(n.file()), config.Options{HostName: n.Name})
	if file == nil {
		n.w.fail("file of %s: %v", n.Name, problems)
	}
	return placement.InstancesOf(file)
}

func (n *node) start() {
	if n.loaded != "" {
		n.w.must(n.Wait())
	}
	n.loaded = n.file()
	n.WriteConfig(n.loaded)
	if n.Start(); n.Daemon() == nil {
		n.w.fail("%s does not start: %v", n.Name, n.Events())
	}
}

// reload has an operator edit the file, and repeat "raftvip reload" until the daemon accepts it.
func (n *node) reload() {
	if n.WriteConfig(n.file()); n.reloading || n.loaded == "" {
		return
	}
	n.reloading = true
	go func() {
		defer func() { n.reloading = false }()
		for n.Running() && n.loaded != n.file() {
			file := n.file()
			n.WriteConfig(file)
			if _, err := daemontest.Call[api.ReloadResult](n.Machine, api.PathReload, api.ReloadRequest{}); err == nil {
				n.loaded = file
			} else {
				n.w.Say("reload of %s: %v", n.Name, err)
				time.Sleep(heartbeat)
			}
		}
	}()
}
