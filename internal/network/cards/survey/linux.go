package survey

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/sys/netcard"
)

// Linux is the real Host.
type Linux struct{}

func (Linux) CardsOf(link int) ([]int, error) { return netcard.Below(link) }

func (Linux) RouteTo(addr netip.Addr) (link int, source netip.Addr, err error) {
	routes, err := netlink.RouteGet(addr.AsSlice())
	if err != nil {
		return 0, source, fmt.Errorf("look up the route to %s: %w", addr, err)
	}
	for _, r := range routes {
		source, _ = netip.AddrFromSlice(r.Src) // zero if the route has none
		link = r.LinkIndex
	}
	return link, source.Unmap(), nil
}

// Forwards reads the setting of IPv4, and then that of IPv6, which counts only for all interfaces.
func (Linux) Forwards(link string) (bool, error) {
	for _, path := range []string{"/proc/sys/net/ipv4/conf/" + link + "/forwarding", "/proc/sys/net/ipv6/conf/all/forwarding"} {
		value, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) { // the kernel lacks that family
			continue
		}
		if err != nil {
			return false, fmt.Errorf("read whether %s forwards: %w", link, err)
		}
		if strings.TrimSpace(string(value)) != "0" {
			return true, nil
		}
	}
	return false, nil
}

// Resolve returns the address that a connection would try first.
func (Linux) Resolve(ctx context.Context, host string) (netip.Addr, error) {
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(all) == 0 {
		return netip.Addr{}, err
	}
	return all[0].Unmap(), nil
}

// ShareServer does not touch the share, which may hang.
func (Linux) ShareServer(dir string) (netip.Addr, error) {
	mounts, err := procfs.GetMounts()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list the mounts: %w", err)
	}
	return shareServer(mounts, dir), nil
}

// shareServer reads the option in which NFS and SMB name their server. A later mount covers an earlier one.
func shareServer(mounts []*procfs.MountInfo, dir string) (server netip.Addr) {
	longest := 0
	for _, m := range mounts {
		if strings.HasPrefix(dir+"/", m.MountPoint+"/") && len(m.MountPoint) >= longest {
			longest = len(m.MountPoint)
			server, _ = netip.ParseAddr(m.SuperOptions["addr"]) // zero for other file systems
		}
	}
	return server
}
