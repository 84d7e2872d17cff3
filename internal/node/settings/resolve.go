package settings

import (
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// The sources of a value, besides a line of the file.
const byDefault, bySet = "default", "raftvip set"

// A Value is a setting as it applies to a node, and where it comes from.
type Value[T comparable] struct {
	Is     T
	Source string
	line   config.Pos // the line of the file, if the file is the source
}

// resolve is the rule for all settings: a line of the file wins over "raftvip set", and that over the default.
// line is zero if the file has none, and set if nothing was set.
func resolve[T comparable](line config.Pos, filed, set, fallback T) Value[T] {
	var unset T
	switch {
	case line != config.Pos{}:
		return Value[T]{filed, line.String(), line}
	case set != unset:
		return Value[T]{Is: set, Source: bySet}
	}
	return Value[T]{Is: fallback, Source: byDefault}
}

// A Node resolves the settings of one node. The daemon acts on its results, and the commands print them.
type Node struct {
	Cluster state.Settings
	File    *config.Config
}

func (n Node) lineOf(instance, keyword string) config.Pos {
	return n.File.Written["vrrp_instance "+instance+"/"+keyword]
}

// NoKnock reports whether the node neither tests the other nodes' ports, nor has its own tested.
func (n Node) NoKnock() Value[bool] {
	return resolve(n.File.Written["raft/knock"], n.File.Raft.Knock == off, n.Cluster.NoKnock, false)
}

// nodeHost stands for each node's own address in the cluster's setting of the status page.
const nodeHost = "node"

// PageAt returns the HOST:PORT at which the node serves the status page, or "". advertised is the node's HOST:PORT.
func (n Node) PageAt(advertised string) string {
	page := n.Page()
	port, onOwnAddress := strings.CutPrefix(page.Is, nodeHost+":")
	if !onOwnAddress || page.Source != bySet {
		return page.Is
	}
	host, _, err := net.SplitHostPort(advertised)
	if err != nil || host == "" {
		return "" // an empty host would open the page on the virtual addresses
	}
	return net.JoinHostPort(host, port)
}

// Page returns the setting of the status page as it was written, or "".
func (n Node) Page() Value[string] {
	return resolve(n.File.Written["raft/metrics_listen"], n.File.Raft.MetricsListen, n.Cluster.StatusPage, "")
}

// Timeout returns the heartbeat timeout that the node asks for, or 0 for the automatic one.
func (n Node) Timeout() Value[time.Duration] {
	var filed time.Duration
	if n.File.Raft.HeartbeatFixed {
		filed = n.File.Raft.HeartbeatTimeout
	}
	return resolve(n.File.Raft.HeartbeatPos, filed, n.Cluster.Timeout, 0)
}

// OverridesTimeout reports whether the file takes the place of a timeout that was set.
func (n Node) OverridesTimeout() bool { return n.Cluster.Timeout != 0 && n.Timeout().Source != bySet }

// Preferred reports whether the cluster's preference raises the priority of the node, which has a name, in a group.
func (n Node) Preferred(name string, group []state.Instance) Value[bool] {
	var line config.Pos
	for i := 0; i < len(group) && line == (config.Pos{}) && n.Cluster.Prefer == name; i++ {
		line = n.lineOf(group[i].Name, "priority")
	}
	return resolve(line, false, n.Cluster.Prefer == name, false)
}

// Cloud returns the cluster's provider, or "" if the file has its own announcer for some address.
func (n Node) Cloud() Value[string] {
	return resolve(n.firstLine((*config.Instance).AnnounceLine), "", n.Cluster.Cloud, "")
}

// proxyDrain is as long as the stop of a tracked service waits for its connections.
const proxyDrain = stopbudget.Drain

// proxyUnit matches the services of HAProxy, HAProxy Enterprise and nginx.
var proxyUnit = regexp.MustCompile(`^(haproxy|nginx|hapee-[0-9.]+-lb)(@.+)?$`)

// IsProxy reports whether the connections of a tracked service drain by default.
func IsProxy(service string) bool { return proxyUnit.MatchString(service) }

// Drain returns how long the connections to an address drain after a planned move. in is its instance in the file, or
// empty, and services are those of its group. Any service other than a proxy may be a single writer, whose sessions must end.
func (n Node) Drain(in *config.Instance, by config.Delivery, services []string) Value[time.Duration] {
	var fallback time.Duration
	onlyProxies := len(services) > 0 && !slices.ContainsFunc(services, func(name string) bool { return !IsProxy(name) })
	if selectsWriter := n.Cluster.Require != ""; n.Cluster.DrainProxies && onlyProxies && !selectsWriter {
		fallback = proxyDrain
	}
	switch inCloud := by == config.ByCloud || by == config.ByProvider; {
	case in.DrainWritten:
		line := n.lineOf(in.Name, "drain_connections")
		return Value[time.Duration]{in.DrainConnections, line.String(), line}
	case n.Cluster.NoDrain:
		return Value[time.Duration]{Source: bySet}
	case inCloud || in.DrainObstacle() != "":
		return Value[time.Duration]{Source: "only ARP allows draining"}
	}
	return resolve(config.Pos{}, 0, n.Cluster.Drain, fallback)
}
