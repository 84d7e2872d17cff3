package netlab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
)

// An OVN replaces the front network's bridge by Open vSwitch in user space, as Neutron would set it up. The nodes' ports have
// port security, and a security group that admits nothing yet. The first client is behind the router.
type OVN struct {
	lab *Lab
	dir string
	vip netip.Addr
}

const ovnDatabases = `share=$(dirname "$(command -v ovsdb-tool)")/../share
ovsdb-tool create nb.db "$share/ovn/ovn-nb.ovsschema"
ovsdb-tool create sb.db "$share/ovn/ovn-sb.ovsschema"
ovsdb-tool create conf.db "$share/openvswitch/vswitch.ovsschema"`

var ovnDaemons = []string{
	"ovsdb-server --remote=punix:$PWD/ovnnb_db.sock $PWD/nb.db",
	"ovsdb-server --remote=punix:$PWD/ovnsb_db.sock $PWD/sb.db",
	"ovsdb-server --remote=punix:$PWD/db.sock $PWD/conf.db",
	"ovn-northd", "ovs-vswitchd --disable-system --pidfile",
}

const ovnNetwork = `until [ -S db.sock ] && [ -S ovnnb_db.sock ]; do sleep 0.1; done
ovs-vsctl --no-wait init
ovs-vsctl set open . external_ids:system-id=lab external_ids:ovn-remote=unix:$PWD/ovnsb_db.sock external_ids:ovn-encap-type=geneve \
	external_ids:ovn-encap-ip=127.0.0.1 external_ids:ovn-bridge-datapath-type=netdev \
	-- --may-exist add-br br-int -- set bridge br-int datapath_type=netdev fail_mode=secure
ovn-nbctl lr-add router
network() {
	ovn-nbctl ls-add $1 -- lrp-add router to-$1 $2 $3 -- lsp-add $1 from-$1 -- lsp-set-type from-$1 router \
		-- lsp-set-addresses from-$1 router -- lsp-set-options from-$1 router-port=to-$1
}
network inside 02:00:00:ff:00:01 %v/24
network outside 02:00:00:ff:00:02 203.0.113.1/24
ovn-nbctl --timeout=60 --wait=sb sync # ovn-controller 23.03 can die of an empty southbound database`

// ovnGroup lets the nodes send anything. Protocol 112 leaves without a state, also if the receiver
// drops it, because conntrack in user space can abort on such packets.
const ovnGroup = `ovn-nbctl lsp-add inside vip -- lsp-set-addresses vip "02:00:00:ff:00:03 %[1]v" -- lsp-set-type vip virtual \
	-- lsp-set-options vip virtual-ip=%[1]v virtual-parents=%[2]s
ovn-nbctl pg-add lbs %[3]s
ovn-nbctl acl-add lbs to-lport 1001 'outport == @lbs && ip' drop
ovn-nbctl acl-add lbs from-lport 1003 'inport == @lbs && ip4 && ip.proto == 112' allow-stateless
ovn-nbctl --wait=hv acl-add lbs from-lport 1002 'inport == @lbs && ip4' allow-related`

// StartOVN starts the daemons, and reserves an address with a virtual port. The lab's Close ends them.
func (l *Lab) StartOVN(ctx context.Context, vip netip.Addr) (*OVN, error) {
	dir, err := os.MkdirTemp(l.dir, "ovn")
	if err != nil {
		return nil, err
	}
	o, gateway := &OVN{l, dir, vip}, l.VIP4(1).String()
	if err := o.run(ctx, ovnDatabases); err != nil {
		return nil, err
	}
	for _, line := range ovnDaemons {
		if _, err := l.sw.Start(Cmd{Name: strings.Fields(line)[0], Args: o.shell("exec " + line)}); err != nil {
			return nil, err
		}
	}
	if err := o.run(ctx, ovnNetwork, gateway); err != nil {
		return nil, err
	}
	if _, err := l.sw.Start(Cmd{Name: "ovn-controller", Args: o.shell("exec ovn-controller")}); err != nil { // it needs the system-id at its start
		return nil, err
	}
	if err := o.plug(ctx, l.Client(0), "outside", "203.0.113.2", "203.0.113.1"); err != nil {
		return nil, err
	}
	var names []string
	for _, h := range l.nodes {
		if err := o.plug(ctx, h, "inside", h.Addr4(Front).String(), gateway); err != nil {
			return nil, err
		}
		names = append(names, h.name)
	}
	return o, o.run(ctx, ovnGroup, vip, strings.Join(names, ","), strings.Join(names, " "))
}

// shell keeps the programs away from the sockets of an installed Open vSwitch.
func (o *OVN) shell(script string) []string {
	return []string{"env", "-u", "OVN_NB_DB", "-u", "OVN_SB_DB", "-C", o.dir, "OVS_RUNDIR=" + o.dir, "OVN_RUNDIR=" + o.dir, "sh", "-ec", script}
}

func (o *OVN) run(ctx context.Context, format string, args ...any) error {
	_, err := o.lab.sw.Exec(ctx, o.shell(fmt.Sprintf(format, args...))...)
	return err
}

func (o *OVN) plug(ctx context.Context, h *Host, network, address, gateway string) error {
	// The switch in user space completes no checksums.
	const guest = "ethtool -K eth0 tx off; ip address flush dev eth0 scope global; ip address add %s/24 dev eth0; ip route add default via %s"
	if _, err := h.Exec(ctx, "sh", "-ec", fmt.Sprintf(guest, address, gateway)); err != nil {
		return err
	}
	return o.run(ctx, `ip link set %[1]s.0 nomaster
		ovs-vsctl add-port br-int %[1]s.0 -- set interface %[1]s.0 external_ids:iface-id=%[1]s
		ovn-nbctl lsp-add %[2]s %[1]s -- lsp-set-addresses %[1]s "%[3]v %[4]s" -- lsp-set-port-security %[1]s "%[3]v %[4]s"
		ovn-nbctl --timeout=60 wait-until logical_switch_port %[1]s up=true`, h.name, network, h.MAC(Front), address)
}

// AllowAddress makes the reserved address an allowed address of a node's port.
func (o *OVN) AllowAddress(ctx context.Context, h *Host) error {
	return o.run(ctx, `ovn-nbctl --wait=hv lsp-set-port-security %s "%v %v %v"`, h.name, h.MAC(Front), h.Addr4(Front), o.vip)
}

// AdmitPort opens a port of "tcp" or "udp" in the security group.
func (o *OVN) AdmitPort(ctx context.Context, protocol, port string) error {
	return o.run(ctx, "ovn-nbctl --wait=hv acl-add lbs to-lport 1002 'outport == @lbs && %s.dst == %s' allow-related", protocol, port)
}

// AdmitProtocol passes an IP protocol between the nodes, without a state.
func (o *OVN) AdmitProtocol(ctx context.Context, number string) error {
	return o.run(ctx, "ovn-nbctl --wait=hv acl-add lbs to-lport 1003 'outport == @lbs && ip4.src == $lbs_ip4 && ip.proto == %s' allow-stateless", number)
}
