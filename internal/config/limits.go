package config

// The limits of the cluster's replicated state. A test keeps them equal to those of cluster/state.
const (
	maxInstances = 1024
	maxAddresses = 4096
)

// checkLimits reports the first instance and the first address that the cluster would refuse.
// Instances with "vrrp only" are not replicated, and do not count.
func (l *loader) checkLimits() {
	var instances, addresses []Pos
	for _, in := range l.cfg.Instances {
		if !in.Shared() {
			continue
		}
		instances = append(instances, in.Pos)
		for _, a := range in.Addresses {
			addresses = append(addresses, a.Pos)
		}
	}
	if len(instances) > maxInstances {
		l.errorf(instances[maxInstances], "vrrp_instance: the file has %d instances; must be at most %d in a cluster", len(instances), maxInstances)
	}
	if len(addresses) > maxAddresses {
		l.errorf(addresses[maxAddresses], "virtual address: the file has %d addresses; must be at most %d in a cluster", len(addresses), maxAddresses)
	}
}
