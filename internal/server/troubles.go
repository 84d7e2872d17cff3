package server

import (
	"fmt"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip"
)

// takeWarnings warns of a node's harmless foreign copies, and of addresses that it cannot add. This
// node's own foreign copies are omitted, because they are reported with its addresses.
func takeWarnings(n api.Node, here string) (w []string) {
	for _, f := range n.Foreign {
		if n.Name != here && !f.Answers() {
			w = append(w, fmt.Sprintf("%s: %s", n.Name, f.Why))
		}
	}
	if n.Missing > 0 && (n.Owner || n.Name == here || len(n.Foreign) == 0) {
		verb := "is not preferred as owner because it"
		if n.Owner {
			verb = "is the owner, but"
		}
		w = append(w, fmt.Sprintf("%s %s %s", n.Name, verb, n.MissingWhy))
	}
	return w
}

// maxTroubles limits the address problems that a node reports to doctor.
const maxTroubles = 32

// addressTroubles are what is wrong with the addresses on this node.
func addressTroubles(st vip.Status, owns bool) []doctor.Trouble {
	var out []doctor.Trouble
	add := func(a vip.AddressStatus, serious bool, do, format string, args ...any) {
		out = append(out, problem{link: a.Link, serious: serious, what: fmt.Sprintf(format, args...), fix: do}.trouble())
	}
	for _, a := range st.Addresses {
		remove := fmt.Sprintf("stop keepalived if it manages the address; otherwise: ip address del %s dev %s", a.Foreign, a.Link)
		switch ip := a.Prefix.Addr(); {
		case a.DeleteFailures > 0:
			add(a, true, "see the daemon's log; the guard stops the node from serving the address", "%s cannot be removed: %v", ip, a.Err)
		case a.Foreign.IsValid() && !a.Silent:
			add(a, true, remove, "%s was configured by someone else, and the node answers for it even when it is not the owner: %s", a.Foreign, a.Why)
		case a.Foreign.IsValid() && a.Mute != "":
			add(a, true, remove, "%s was configured by someone else, and %s", a.Foreign, a.Mute)
		case a.Foreign.IsValid():
			add(a, false, remove, "%s was configured by someone else; the guard lets the node serve it only while the node owns it", a.Foreign)
		case !owns || !a.Wanted || a.State == vip.StateWaiting:
		case a.State == vip.StateAbsent && a.Why == "" && a.Err == nil: // as while another router is the VRRP master
		case a.Contested:
			add(a, true, "find the program that removes the address (NetworkManager, networkd, a script) and stop it from doing so", "%s: %s", ip, a.Why)
		case owner.Hindrance(a) != "" && !a.Up():
			add(a, true, "see raftvip status", "%s is not up: %s", ip, owner.Hindrance(a))
		case owner.Hindrance(a) != "":
			add(a, true, "see raftvip status", "%s cannot be announced: %s", ip, owner.Hindrance(a))
		}
	}
	return out[:min(len(out), maxTroubles)]
}
