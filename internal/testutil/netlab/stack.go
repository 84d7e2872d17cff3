package netlab

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// A Stack is a kind of front interface for nodes, in place of a plain veth. A node has two
// cables then, port0 and port1, to an access switch of its own, and eth0 is made of them. Cuts
// and delays work as before, behind that switch.
type Stack struct {
	Name string
	// Redundant: eth0 goes on when one cable is pulled.
	Redundant bool
	// tagged: frames on the cables are in VLAN 7.
	tagged bool
	// script makes eth0.
	script string
	// kinds are the types of link that the kernel must have.
	kinds []string
}

// enslave makes both cables ports of a device.
func enslave(master string) string {
	return "; for p in port0 port1; do ip link set $p master " + master + "; done"
}

const bond = " type bond mode active-backup miimon 100"

// Stacks returns all that there are.
func Stacks() []Stack {
	return []Stack{
		{Name: "vlan", tagged: true, kinds: []string{"vlan id 7"}, script: "ip link add eth0 link port0 type vlan id 7"},
		{Name: "bond", Redundant: true, kinds: []string{"bond"}, script: "ip link add eth0" + bond + enslave("eth0")},
		{Name: "vlan-on-bond", Redundant: true, tagged: true, kinds: []string{"bond", "vlan id 7"},
			script: "ip link add bond0 up" + bond + enslave("bond0") + "; ip link add eth0 link bond0 type vlan id 7"},
		{Name: "team", kinds: []string{"team"}, script: "ip link add eth0 type team; teamnl eth0 setoption mode activebackup" +
			"; ip link set port0 address $mac; ip link set eth0 address $mac; ip link set port0 master eth0" +
			"; teamnl eth0 setoption activeport $(ip -o link show port0 | cut -d: -f1)"},
		{Name: "bridge-stp", script: "ip link add eth0 type bridge stp_state 1 forward_delay 200; ip link set port0 master eth0"},
		{Name: "macvlan", kinds: []string{"macvlan"}, script: "ip link add eth0 link port0 type macvlan mode bridge"},
		{Name: "ipvlan", kinds: []string{"ipvlan"}, script: "ip link add eth0 link port0 type ipvlan mode l2"},
		{Name: "vrf", kinds: []string{"vrf table 10"}, script: "ip link add front up type vrf table 10; ip link set port0 name eth0 master front"},
	}
}

// Features returns what a kernel needs for the stack.
func (s Stack) Features() []Feature {
	var all []Feature
	for _, kind := range s.kinds {
		all = append(all, newFeature(strings.Fields(kind)[0], func() error {
			if err := accepted("ip link add lower type veth")(); err != nil {
				return err
			}
			return accepted("ip link add upper link lower type " + kind)()
		}))
	}
	return all
}

// Restack gives a node another kind of front interface, with the same name and IP addresses. No
// program or Prober may have been started in the lab yet.
func (l *Lab) Restack(ctx context.Context, h *Host, s Stack) error {
	access := `ip link add $h.br up type bridge mcast_snooping 0; ip link set $h.up master $h.br up
for i in 0 1; do
	cable=$h.c$i; ip link add $cable up type veth peer name port$i netns $node
	if $tagged; then ip link add $cable.7 link $cable up type vlan id 7; cable=$cable.7; fi
	ip link set $cable master $h.br
done`
	front := h.nets[Front]
	vars := fmt.Sprintf("h=%s mac=%v node=%s switch=%s tagged=%v a4=%v/%d a6=%v/%d; ",
		h.name, h.MAC(Front), h.nsName, l.sw.nsName, s.tagged, h.Addr4(Front), front.v4.Bits(), h.Addr6(Front), front.v6.Bits())
	for _, step := range []struct {
		on     *Host
		script string
	}{
		{h, "ip link set eth0 down; ip link set eth0 name $h.up address 06${mac#02} netns $switch"},
		{l.sw, access},
		{h, s.script + `; if ip link show port0; then ip link set port0 up; fi
ip link set eth0 up; ip address add $a4 dev eth0; ip address add $a6 dev eth0 nodad
for i in $(seq 100); do ip link show eth0 | grep -q NO-CARRIER || exit 0; sleep 0.5; done; exit 1`},
	} {
		if _, err := step.on.Exec(ctx, "sh", "-ec", vars+step.script); err != nil {
			return fmt.Errorf("make %s: %w", s.Name, err)
		}
	}
	links, err := nldump.Retry(h.nl.LinkList)
	if err != nil {
		return fmt.Errorf("list links of %s: %w", h.name, err)
	}
	for _, link := range links {
		// Linux answers for an address on all its interfaces, each with its own MAC.
		if at := link.Attrs(); at.Name == Front.String() {
			h.links[Front], h.macs[Front] = at.Index, at.HardwareAddr
		} else if at.Flags&net.FlagLoopback == 0 {
			h.macs = append(h.macs, at.HardwareAddr)
		}
	}
	return nil
}

// SetCable plugs cable 0 or 1 of a node with a Stack in, or pulls it.
func (l *Lab) SetCable(h *Host, cable int, plugged bool) error {
	link, err := l.sw.nl.LinkByName(fmt.Sprintf("%s.c%d", h.name, cable))
	if err != nil {
		return fmt.Errorf("find cable %d of %s: %w", cable, h.name, err)
	}
	if plugged {
		return l.sw.nl.LinkSetUp(link)
	}
	return l.sw.nl.LinkSetDown(link)
}

// Impair has netem work on what the switch delivers to each node on a network. The arguments
// are those of tc-netem(8), such as "loss 10%". A sender does not learn of a loss.
func (l *Lab) Impair(ctx context.Context, on Network, netem string) error {
	for _, h := range l.nodes {
		command := fmt.Sprintf("tc qdisc add dev %s.%d root netem %s", h.name, int(on), netem)
		if _, err := l.sw.Exec(ctx, strings.Fields(command)...); err != nil {
			return err
		}
	}
	return nil
}

// Repair undoes Impair.
func (l *Lab) Repair(ctx context.Context, on Network) error {
	for _, h := range l.nodes {
		if _, err := l.sw.Exec(ctx, "tc", "qdisc", "del", "dev", fmt.Sprintf("%s.%d", h.name, int(on)), "root"); err != nil {
			return err
		}
	}
	return nil
}
