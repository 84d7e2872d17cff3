package doctor

import (
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

func (f Facts) bindsNonlocal(six bool) bool {
	if six {
		return f.NonlocalBind6
	}
	return f.NonlocalBind4
}

// unsavedBinding returns the ip_nonlocal_bind settings that are on, but that no file turns on at boot.
func (f Facts) unsavedBinding(root fs.FS) (names []string) {
	for _, six := range []bool{false, true} {
		if name := sysctl.NonlocalBind(six); f.bindsNonlocal(six) && sysctl.AtBoot(root, name) != "1" {
			names = append(names, name)
		}
	}
	return names
}

// binding names services that could not start on a standby or at boot: they listen on a virtual
// address alone, which only the owner has.
func (e *examination) binding() {
	var judged []netip.AddrPort
	for _, listener := range e.members {
		for _, service := range listener.Facts.Services {
			if !slices.Contains(judged, service) {
				judged = append(judged, service)
				e.bindingOf(listener.Name, service)
			}
		}
	}
	for _, m := range e.owners() {
		e.add(Finding{Check: CheckSysctl, Node: m.Name, Result: OK,
			Seen: fmt.Sprintf("ip_nonlocal_bind is %d for IPv4, %d for IPv6", bit(m.Facts.NonlocalBind4), bit(m.Facts.NonlocalBind6))})
	}
}

func (e *examination) bindingOf(listener string, service netip.AddrPort) {
	six := service.Addr().Is6()
	setting := sysctl.NonlocalBind(six)
	// Only one node has the address, so a server that listens on two without the setting does not need it (IP_FREEBIND).
	// That does not follow where both have a copy on lo.
	unaided := slices.DeleteFunc(e.owners(), func(m numbered) bool {
		return m.Facts.OnLoopback || m.Facts.bindsNonlocal(six) || !slices.Contains(m.Facts.Services, service)
	})
	for _, m := range e.owners() {
		value := "is 0"
		switch {
		case slices.Contains(m.Facts.Unsaved, setting):
			value = "is 1 only until the next boot"
		case m.Facts.bindsNonlocal(six), len(unaided) > 1 && slices.Contains(m.Facts.Services, service):
			continue
		}
		f := Finding{Check: CheckSysctl, Node: m.Name, Result: Warn, Do: onThatNode + sysctl.Command(setting+"=1")}
		starts := "on the owner"
		if m.Facts.OnLoopback {
			starts = "after raftvip, so it may fail at the next boot"
		}
		f.Seen = fmt.Sprintf("%s %s, and a service on %s listens only on %s: without the setting, it can start only %s",
			setting, value, listener, service, starts)
		if m.Name != listener {
			f.Peer = listener
		}
		e.add(f)
	}
}
