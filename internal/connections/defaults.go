package connections

import (
	"regexp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// proxyDrain is as long as the stop of a tracked service waits for its connections.
const proxyDrain = 25 * time.Second

// proxyUnit matches the services of HAProxy, HAProxy Enterprise and nginx.
var proxyUnit = regexp.MustCompile(`^(haproxy|nginx|hapee-[0-9.]+-lb)(@.+)?$`)

// DrainTime returns how long an instance's connections drain after a planned move. services are the tracked
// services of its group. Any service other than a proxy may be a single writer, whose sessions must end.
func DrainTime(in *config.Instance, cluster state.Settings, services []string) time.Duration {
	onlyProxies := len(services) > 0 && !slices.ContainsFunc(services, func(name string) bool { return !proxyUnit.MatchString(name) })
	selectsWriter := cluster.Require != ""
	byDefault := cluster.DrainProxies && onlyProxies && !selectsWriter
	switch {
	case in.DrainWritten, in.DrainObstacle() != "":
		return in.DrainConnections
	case cluster.NoDrain:
		return 0
	case byDefault && cluster.Drain == 0:
		return proxyDrain
	}
	return cluster.Drain
}
