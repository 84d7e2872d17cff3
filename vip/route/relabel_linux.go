package route

import (
	"cmp"
	"errors"

	"golang.org/x/sys/unix"
)

// defaultMetric6 is the metric that the kernel gives to an IPv6 route without one.
const defaultMetric6 = 1024

// Adopt implements Exchanger.
func (n *Netlink) Adopt(i Item) error {
	if i.Rule != nil { // an untracked rule has no protocol, and the kernel removes the oldest match
		return n.relabel(i, unix.RTPROT_UNSPEC, Protocol)
	}
	return n.relabel(i, unix.RTPROT_KEEPALIVED, Protocol)
}

// Abandon implements Exchanger.
func (n *Netlink) Abandon(i Item) error {
	err := n.relabel(i, Protocol, unix.RTPROT_KEEPALIVED)
	if errors.Is(err, ErrExists) { // keepalived has added its own
		return nil
	}
	return err
}

// relabel replaces a route or rule by one with another protocol number. One of them is in the kernel at all times.
func (n *Netlink) relabel(i Item, from, to uint8) error {
	err := n.add(i, to)
	if err == nil || i.Route == nil {
		return errors.Join(err, ignoreGone(n.remove(i, from)))
	}
	if !errors.Is(err, ErrExists) {
		return err
	}
	// The kernel has no room for both, so a route with a worse metric carries the traffic meanwhile.
	spare := *i.Route
	if spare.Dst.Addr().Is6() {
		spare.Metric = cmp.Or(spare.Metric, defaultMetric6)
	}
	spare.Metric++
	spared := n.add(Item{Route: &spare}, to) == nil
	err = errors.Join(ignoreGone(n.remove(i, from)), n.add(i, to))
	if spared {
		err = errors.Join(err, n.remove(Item{Route: &spare}, to))
	}
	return err
}

func ignoreGone(err error) error {
	if errors.Is(err, ErrGone) {
		return nil
	}
	return err
}
