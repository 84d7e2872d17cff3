package tcpconn

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// Translated returns the established connections whose destination netfilter rewrites, such as those to
// a container's published port. Local is the destination that the client used.
func Translated() (all []Conn, err error) {
	// A dump would load the conntrack modules on a machine that does not use them.
	if count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count"); errors.Is(err, fs.ErrNotExist) || string(count) == "0\n" {
		return nil, nil
	}
	flows, err := nldump.Retry(func() ([]*netlink.ConntrackFlow, error) {
		return netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_UNSPEC)
	})
	if err != nil {
		return nil, fmt.Errorf("list conntrack entries: %w", err)
	}
	end := func(ip []byte, port uint16) netip.AddrPort {
		addr, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(addr.Unmap(), port)
	}
	for _, f := range flows {
		tcp, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP)
		local := end(f.Forward.DstIP, f.Forward.DstPort)
		if ok && tcp.State == nl.TCP_CONNTRACK_ESTABLISHED && local.Addr() != end(f.Reverse.SrcIP, 0).Addr() {
			all = append(all, Conn{Flow: Flow{local, end(f.Forward.SrcIP, f.Forward.SrcPort)}})
		}
	}
	return all, nil
}
