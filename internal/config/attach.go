package config

// DefaultInstance names the instance that has the addresses of "init --vip" and "vip add".
const DefaultInstance = "default"

// Attaches reports whether the instance only adds this node's hooks, checks and routes to the cluster's
// DefaultInstance. It proposes nothing to the cluster, so commands keep managing the addresses.
func (in *Instance) Attaches() bool {
	return in.Name == DefaultInstance && len(in.Addresses) == 0 && in.VRRP == nil
}

func (l *loader) checkAttached(in *instanceBlock) {
	if in.VMAC != nil || in.GARP != l.cfg.Global.GARP {
		l.warnf(in.Pos, "vrrp_instance %s: use_vmac and garp_* have no effect on addresses that a command added; list them in virtual_ipaddress", in.Name)
	}
}
