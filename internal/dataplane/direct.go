package dataplane

import (
	"net/netip"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip/guard"
)

// Admit lets this node answer for the services while it does not own their addresses.
func (k *Kernel) Admit(services []config.DirectService) error {
	g, fences := k.Guard.(*guard.Guard)
	if !fences {
		return nil
	}
	var admitted []netip.AddrPort
	for _, s := range services {
		admitted = append(admitted, s.At)
	}
	return g.Admit(admitted)
}

// KeepsDropping reports whether the guard keeps dropping packets for addresses that this node does not own.
func (k *Kernel) KeepsDropping() bool {
	g, fences := k.Guard.(*guard.Guard)
	return fences && g.KeepsDropping()
}
