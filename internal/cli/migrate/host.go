package migrate

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
)

// A Host is the machine that is migrated.
type Host interface {
	// Path returns where a standard path, such as configfile.MigratedPath, is.
	Path(standard string) string
	// Keepalived lists root's daemons, and UnprivilegedKeepalived those of other users.
	Keepalived() []keepalived.Process
	UnprivilegedKeepalived() []keepalived.Process
	// Addresses omits loopback, where a real server of LVS has the virtual address permanently.
	Addresses() ([]netip.Addr, error)
	AddressesOf(link string) ([]netip.Addr, error)
	// Platform names the cloud that the machine runs in if it ignores ARP, or is "".
	Platform() machine.Platform
	// Check runs the checks of a configuration until each has a result.
	Check(ctx context.Context, c *config.Config) (check.Report, error)
	// NATConflicts checks the way to a peer, or to any neighbour if that is "".
	NATConflicts(c *config.Config, peer string) ([]doctor.Problem, error)
	// ClosedPorts returns the firewall rules that drop raftvip's port on that way.
	ClosedPorts(c *config.Config, peer string) ([]doctor.Filter, error)
	// LAN examines the interface of an instance. gateway is a state.Tiebreak.Gateway.
	LAN(ctx context.Context, c *config.Config, in *config.Instance, gateway string) (LAN, error)
	// HearMaster returns the first machine that advertises itself as the VRRP master of an instance, and is not
	// ignored. It returns the zero value when ctx ends.
	HearMaster(ctx context.Context, instances []*config.Instance, ignore func(netip.Addr) bool) (netip.Addr, error)
	// Listen passes the VRRP packets of all interfaces to heard until ctx ends. A packet's payload is valid only during the call.
	Listen(ctx context.Context, instances []*config.Instance, heard func(Packet)) error
	// Answered reports whether another machine answers for an address on an interface.
	Answered(ctx context.Context, link string, addr netip.Addr) (bool, error)
	// Drops reports whether this machine's firewall drops the packets to one of its addresses on an interface.
	Drops(ctx context.Context, link string, addr netip.Addr) (bool, error)
	// Advertised returns those instances for which this machine sends an advertisement before ctx ends.
	Advertised(ctx context.Context, instances []*config.Instance) ([]string, error)
	// Scripts returns the scripts that the processes of a keepalived run. Kill ends those processes at once.
	Scripts(daemon []int) ([]Script, error)
	Kill(daemon []int) error
	// Version returns what a program prints for --version.
	Version(ctx context.Context, program string) (string, error)
	// Cover makes a file read as another text until Uncover or the next boot. CanCover says why services would not see that.
	Cover(path string, text []byte) error
	Uncover(path string) error
	CanCover() error
	// ReadRegister tests whether this machine can read a register.
	ReadRegister(ctx context.Context, c *config.Config, location string) error
}

// ThisHost returns the machine that the command runs on.
func ThisHost() Host { return thisHost{} }

type thisHost struct{}

func (thisHost) Path(standard string) string { return standard }

func (thisHost) Keepalived() []keepalived.Process { return keepalived.Find() }

func (thisHost) UnprivilegedKeepalived() []keepalived.Process { return keepalived.FindUnprivileged() }

func (thisHost) Platform() machine.Platform { return machine.OnPlatform() }

func (thisHost) Addresses() ([]netip.Addr, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	return addressesOf(slices.DeleteFunc(links, func(link net.Interface) bool { return link.Flags&net.FlagLoopback != 0 })...)
}

func (thisHost) AddressesOf(name string) ([]netip.Addr, error) {
	link, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	return addressesOf(*link)
}

func addressesOf(links ...net.Interface) (all []netip.Addr, _ error) {
	for _, link := range links {
		addrs, err := link.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, p.Addr())
			}
		}
	}
	return all, nil
}
