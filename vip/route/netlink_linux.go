package route

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/vip"
)

// Netlink is the Kernel for the process's network namespace. The caller must call Close.
type Netlink struct {
	host    vip.Host // for addresses
	sockets map[int]*nl.SocketHandle
}

var _ Kernel = (*Netlink)(nil)

// Open opens an rtnetlink socket for routes and rules. Static addresses are changed through host.
func Open(host vip.Host) (*Netlink, error) {
	s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open route netlink socket: %w", err)
	}
	_ = s.SetExtAck(true) // ask for the kernel's error text, which old kernels lack
	// Strict checking makes the kernel filter dumps by our mark, which is faster. list filters too.
	_ = unix.SetsockoptInt(s.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	return &Netlink{host: host, sockets: map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: s}}}, nil
}

// Close frees the socket.
func (n *Netlink) Close() {
	for _, s := range n.sockets {
		s.Close()
	}
}

// Add implements Kernel.
func (n *Netlink) Add(i Item) error { return n.add(i, Protocol) }

// add gives a route or rule a protocol number.
func (n *Netlink) add(i Item, protocol uint8) error {
	flags := unix.NLM_F_CREATE
	switch {
	case i.Refused.IsValid():
		return refuse((*refusals).add, i.Refused)
	case i.Address != nil:
		return n.address(vip.AddAddress, i.Address)
	case i.Rule != nil:
		return n.request(unix.RTM_NEWRULE, flags|unix.NLM_F_EXCL, ruleMessage(i.Rule, protocol))
	}
	switch i.Route.Order {
	case iproute.Add:
		flags |= unix.NLM_F_EXCL
	case iproute.Append:
		flags |= unix.NLM_F_APPEND
	}
	m, err := routeMessage(i.Route, protocol, false)
	if err != nil {
		return err
	}
	return n.request(unix.RTM_NEWROUTE, flags, m)
}

// Remove implements Kernel.
func (n *Netlink) Remove(i Item) error { return n.remove(i, Protocol) }

// remove removes a route or rule only if it has a protocol number.
func (n *Netlink) remove(i Item, protocol uint8) error {
	switch {
	case i.Refused.IsValid():
		return refuse((*refusals).remove, i.Refused)
	case i.Address != nil:
		return n.address(vip.DeleteAddress, i.Address)
	case i.Rule != nil:
		return n.request(unix.RTM_DELRULE, 0, ruleMessage(i.Rule, protocol))
	}
	m, err := routeMessage(i.Route, protocol, true)
	if err != nil {
		return err
	}
	return n.request(unix.RTM_DELROUTE, 0, m)
}

// address adds or deletes a static address.
func (n *Netlink) address(kind vip.ChangeKind, a *vip.Address) error {
	index, err := linkIndex(a.Link)
	if err != nil {
		return err
	}
	errs := n.host.Change([]vip.Change{{Kind: kind, Link: int(index), Address: a.StaticForm(StaticProtocol)}})
	if errs == nil {
		return nil
	}
	return translate(errs[0])
}

func (n *Netlink) request(kind, flags int, parts []nl.NetlinkRequestData) error {
	req := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	req.Sockets = n.sockets
	for _, p := range parts {
		req.AddData(p)
	}
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	return translate(err)
}

// translate makes the kernel's answer one of this package's errors, where there is one.
func translate(err error) error {
	switch {
	case errors.Is(err, unix.EEXIST), errors.Is(err, vip.ErrExists):
		return fmt.Errorf("%w: %w", ErrExists, err)
	case errors.Is(err, unix.ESRCH), errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENODEV), errors.Is(err, vip.ErrGone):
		return fmt.Errorf("%w: %w", ErrGone, err)
	}
	return err
}

// Missing implements Kernel.
func (n *Netlink) Missing(items []Item) ([]Item, error) {
	var missing []Item
	lists := map[kind]map[string][]listed{}
	refused := refusedOf(items)
	for _, i := range items {
		if i.Refused.IsValid() {
			if !slices.Contains(refused, i.Refused) {
				missing = append(missing, i)
			}
			continue
		}
		if i.Address != nil {
			missing = append(missing, i) // Add finds out whether it exists
			continue
		}
		of, deletion := kind{rule: i.Rule != nil}, []nl.NetlinkRequestData(nil)
		if of.rule {
			of.six, deletion = i.Rule.IPv6, ruleMessage(i.Rule, Protocol)
		} else {
			var err error
			of.six = i.Route.Dst.Addr().Is6()
			if deletion, err = routeMessage(i.Route, Protocol, true); err != nil {
				missing = append(missing, i) // its interface is not there
				continue
			}
		}
		if _, ok := lists[of]; !ok {
			list, err := n.list(of)
			if err != nil {
				return nil, err
			}
			lists[of] = make(map[string][]listed, len(list))
			for _, l := range list {
				lists[of][l.key(of.rule)] = append(lists[of][l.key(of.rule)], l)
			}
		}
		want, err := asked(deletion)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(lists[of][want.key(of.rule)], func(l listed) bool { return l.is(want) }) {
			missing = append(missing, i)
		}
	}
	return missing, nil
}

// A kind is what the kernel lists at a time.
type kind struct{ rule, six bool }

// list returns what is marked as ours.
func (n *Netlink) list(of kind) ([]listed, error) {
	ask, found := unix.RTM_GETROUTE, unix.RTM_NEWROUTE
	m := nl.RtMsg{RtMsg: unix.RtMsg{Family: family(of.six), Protocol: Protocol}}
	if of.rule {
		ask, found, m.Protocol = unix.RTM_GETRULE, unix.RTM_NEWRULE, 0
	}
	messages, err := nldump.Retry(func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(ask, unix.NLM_F_DUMP)
		req.Sockets = n.sockets
		req.AddData(&m)
		return req.Execute(unix.NETLINK_ROUTE, uint16(found))
	})
	if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil // a kernel without IPv6, or without rules
	}
	if err != nil {
		return nil, fmt.Errorf("list routes and rules: %w", err)
	}
	var out []listed
	for _, b := range messages {
		l, err := readListed(b)
		if err != nil {
			return nil, err
		}
		if !of.rule && l.Protocol == Protocol || of.rule && bytes.Equal(l.attrs[nl.FRA_PROTOCOL], u8(Protocol)) {
			out = append(out, l)
		}
	}
	return out, nil
}

// RemoveLeftovers removes the routes, rules, static addresses and no_accept filters of an earlier
// run, and returns their descriptions. It continues after an error. Never call it while a daemon is
// running.
func (n *Netlink) RemoveLeftovers() (removed []string, err error) {
	var errs []error
	for _, of := range []kind{{rule: true}, {rule: true, six: true}, {}, {six: true}} {
		list, err := n.list(of)
		errs = append(errs, err)
		for _, l := range list {
			name, remove := "route "+l.name(unix.RTA_PRIORITY, "metric"), unix.RTM_DELROUTE
			if of.rule {
				name, remove = "rule "+l.name(nl.FRA_PRIORITY, "priority"), unix.RTM_DELRULE
			}
			switch err := n.request(remove, 0, l.deletion(of.rule)); {
			case err == nil:
				removed = append(removed, name)
			case !errors.Is(err, ErrGone):
				errs = append(errs, fmt.Errorf("remove %s: %w", name, err))
			}
		}
	}
	for _, remove := range []func() ([]string, error){n.removeStatic, removeRefusals} {
		names, err := remove()
		removed, errs = append(removed, names...), append(errs, err)
	}
	return removed, errors.Join(errs...)
}

// removeStatic removes static addresses that carry their mark.
func (n *Netlink) removeStatic() (removed []string, err error) {
	links, err := n.host.Links()
	if err != nil {
		return nil, err
	}
	var changes []vip.Change
	var names []string
	for _, l := range links {
		for _, a := range l.Addresses {
			if a.Protocol == StaticProtocol {
				changes = append(changes, vip.Change{Kind: vip.DeleteAddress, Link: l.Index, Address: a})
				names = append(names, fmt.Sprintf("address %s dev %s", a.Prefix, l.Name))
			}
		}
	}
	slices.Reverse(changes) // primaries last
	slices.Reverse(names)
	if len(changes) == 0 {
		return nil, nil
	}
	errs := n.host.Change(changes)
	for i, name := range names {
		switch {
		case errs == nil || errs[i] == nil:
			removed = append(removed, name)
		case !errors.Is(errs[i], vip.ErrGone):
			err = errors.Join(err, fmt.Errorf("remove %s: %w", name, errs[i]))
		}
	}
	return removed, err
}
