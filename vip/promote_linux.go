package vip

import (
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

var promoteMu sync.Mutex

// A promotion is the file of a promote_secondaries setting (ip-sysctl) that this process has turned
// on. It is empty if there is nothing to undo.
type promotion string

// promote makes a link keep secondary addresses when their primary is deleted. It ignores failures,
// such as a read-only /proc/sys: the address must be deleted whatever goes with it.
func promote(link int) promotion {
	name, err := linkName(link)
	if err != nil {
		return ""
	}
	// A takeover waits for this, and package os would make many more system calls.
	path := "/proc/sys/net/ipv4/conf/" + name + "/promote_secondaries"
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = unix.Close(fd) }()
	var was [1]byte
	if _, err := unix.Read(fd, was[:]); err != nil || was[0] != '0' {
		return ""
	}
	if _, err := unix.Pwrite(fd, []byte("1\n"), 0); err != nil {
		return ""
	}
	return promotion(path)
}

func (p promotion) undo() {
	if p != "" {
		_ = os.WriteFile(string(p), []byte("0\n"), 0) // the link may be gone
	}
}

// promoteSecondaries sets promote_secondaries of the links until restore is called.
func promoteSecondaries(links map[int]bool) (restore func()) {
	promoteMu.Lock()
	var made []promotion
	for link := range links {
		made = append(made, promote(link))
	}
	return func() {
		for _, p := range made {
			p.undo()
		}
		promoteMu.Unlock()
	}
}

// primaries holds our addresses on a link that can become primaries. These addresses may expire
// while this process is dead or frozen, and must not remove secondaries then either.
type primaries struct {
	promotion promotion
	put       map[netip.Prefix]bool
}

// keepSecondaries sets promote_secondaries of the link while p is on it.
func (h *Netlink) keepSecondaries(link int, p netip.Prefix) {
	promoteMu.Lock()
	defer promoteMu.Unlock()
	on := h.primaries[link]
	if on == nil {
		on = &primaries{promotion: promote(link), put: map[netip.Prefix]bool{}}
		h.primaries[link] = on
	}
	on.put[p] = true
}

// forgetPrimary restores promote_secondaries when the last address that needs it is gone.
func (h *Netlink) forgetPrimary(link int, p netip.Prefix) {
	promoteMu.Lock()
	defer promoteMu.Unlock()
	on := h.primaries[link]
	if on == nil {
		return
	}
	if delete(on.put, p); len(on.put) == 0 {
		delete(h.primaries, link)
		on.promotion.undo()
	}
}

// linkName asks the kernel for the name of a link.
func linkName(link int) (string, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer func() { _ = unix.Close(fd) }()
	ifr, err := unix.NewIfreq("?")
	if err != nil {
		return "", err
	}
	ifr.SetUint32(uint32(link))
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, ifr); err != nil {
		return "", err
	}
	return ifr.Name(), nil
}
