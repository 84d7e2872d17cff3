package machine

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/sys/vmac"
)

// Read returns the facts of this machine, or of this network namespace of it.
func Read() Facts { return NewPoller().Read() }

// A Poller reads the facts again and again. The more interfaces the machine has, the less often it lists them.
type Poller struct {
	list func() ([]netlink.Link, error)

	mu       sync.Mutex
	listAt   time.Time
	hardware []string
	device   bool
}

// NewPoller returns a Poller that has read nothing yet.
func NewPoller() *Poller { return &Poller{list: netlink.LinkList} }

// Read is like the function Read.
func (p *Poller) Read() Facts {
	f := Facts{
		MachineID:   first("/etc/machine-id", "/var/lib/dbus/machine-id"),
		ProductUUID: strings.ToLower(first("/sys/class/dmi/id/product_uuid")),
		// A board without a number reports zeros.
		Serial: strings.TrimLeft(strings.TrimRight(first("/sys/firmware/devicetree/base/serial-number"), "\x00"), "0"),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Before(p.listAt) {
		links, err := nldump.Retry(p.list)
		if err != nil {
			return f
		}
		p.hardware, p.device = hardwareOf(links)
		p.listAt = now.Add(nldump.PollPause(len(links)))
	}
	f.Hardware, f.Device = slices.Clone(p.hardware), p.device
	return f
}

// hardwareOf returns Facts.Hardware and Facts.Device.
func hardwareOf(links []netlink.Link) (hardware []string, device bool) {
	for _, l := range links {
		a := l.Attrs()
		hw := a.PermHWAddr
		if len(hw) == 0 {
			hw = a.HardwareAddr
		}
		if a.Flags&net.FlagLoopback != 0 || len(hw) != 6 || !physical(l.Type()) || vmac.Ours(l) {
			continue
		}
		hardware, device = append(hardware, hw.String()), device || a.ParentDev != ""
	}
	slices.Sort(hardware)
	return slices.Compact(hardware), device
}

// DirectoryID returns the volume, inode and birth time of a directory, or "" if its file system has no
// birth times. A copy of the files has another inode, and a snapshot beside the original another volume.
func DirectoryID(path string) string {
	var file unix.Statx_t
	var fs unix.Statfs_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &file) != nil || file.Mask&unix.STATX_BTIME == 0 || unix.Statfs(path, &fs) != nil {
		return ""
	}
	volume := fmt.Sprintf("%d:%d", file.Dev_major, file.Dev_minor)
	if file.Dev_major == 0 { // ZFS, Btrfs and overlays get another number at each mount
		volume = fmt.Sprintf("%08x%08x", uint32(fs.Fsid.Val[0]), uint32(fs.Fsid.Val[1]))
	}
	return fmt.Sprintf("%s %d %d.%09d", volume, file.Ino, file.Btime.Sec, file.Btime.Nsec)
}

// physical tells whether an interface of this type may be what a machine or a container
// was given, rather than what was made in it from others.
func physical(kind string) bool {
	switch kind {
	case "device", "veth", "macvlan", "ipvlan", "macvtap", "ipoib", "hsr", "netdevsim":
		return true
	}
	return false
}

func first(paths ...string) string {
	for _, p := range paths {
		if b, err := os.ReadFile(p); err == nil {
			if text := strings.TrimSpace(string(b)); text != "" && len(text) <= 64 && text != "uninitialized" {
				return text
			}
		}
	}
	return ""
}
