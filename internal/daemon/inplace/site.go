package inplace

import (
	"errors"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// CheckSite returns why a configuration rules a restart in place out: the addresses need something that ends with
// the process. instances are those of the cluster.
func CheckSite(c *config.Config, instances []state.Instance) error {
	if _, ordersHooks := c.Written["raft/hook_wait"]; ordersHooks {
		return errors.New("with hook_wait, a hook must release something if the daemon does not return")
	}
	if slices.ContainsFunc(c.FIFOs, func(f *config.FIFO) bool { return f.Script != nil }) {
		return errors.New("the script of a FIFO ends with the daemon")
	}
	for _, in := range c.Instances {
		switch {
		case in.VRRP != nil:
			return fmt.Errorf("instance %s speaks VRRP", in.Name)
		case in.VMAC != nil:
			return fmt.Errorf("instance %s has a virtual MAC address", in.Name)
		}
	}
	index := c.Index()
	for _, in := range instances {
		if in.VRRP != "" {
			return fmt.Errorf("instance %s speaks VRRP", in.Name)
		}
		for _, a := range in.Addresses {
			for _, by := range index.Announcers(in.Name, a.Prefix.Addr(), a.Dev) {
				if !outlivesDaemon(by.Kind) {
					return fmt.Errorf("announce %s of instance %s ends with the daemon", by.Kind, in.Name)
				}
			}
		}
	}
	return nil
}

func outlivesDaemon(kind config.Announcement) bool {
	return kind == config.AnnounceARP || kind == config.AnnounceCloud || kind == config.AnnounceNone
}

// CheckEdit returns why an edited file needs an ordinary restart. An operator who lowers a priority and restarts
// wants a failover, also under nopreempt.
func CheckEdit(before, after *config.Config) error {
	was := before.InstancesByName()
	for _, in := range after.Instances {
		if old := was[in.Name]; old != nil && in.Priority < old.Priority {
			return fmt.Errorf("the edited file lowers the priority of %s", in.Name)
		}
	}
	return nil
}
