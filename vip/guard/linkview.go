package guard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/sys/nlwatch"
	"github.com/raftvip/raftvip/internal/wait"
)

// A scope says how much a check asks the kernel.
type scope struct {
	// relist reads all links again. Otherwise only the changed ones are read.
	relist bool
	// verify checks all attachments. Otherwise only those of changed and unguarded devices are checked.
	verify  bool
	changed map[int]bool
}

var everything = scope{relist: true, verify: true}

// A linkView is the list of the links, kept between checks.
type linkView struct {
	links    []netlink.Link // by index; nil after a failure
	listedAt time.Duration
	// macs is the result of ownMACs, or nil if that may have changed. The map is never changed.
	macs map[[6]byte]bool
}

// update returns the present links. An event only names the link to read, so a late one cannot bring back an old state.
func (v *linkView) update(h *netlink.Handle, s scope, now time.Duration) (_ []netlink.Link, err error) {
	pollDue := s.verify && now-v.listedAt >= nldump.PollPause(len(v.links))
	if s.relist || pollDue || v.reread(h, s.changed) != nil {
		v.links, err = listLinks(h)
		v.listedAt, v.macs = now, nil
		slices.SortFunc(v.links, func(a, b netlink.Link) int { return compareIndex(a, b.Attrs().Index) })
	}
	return v.links, err
}

func (v *linkView) reread(h *netlink.Handle, indexes map[int]bool) error {
	for index := range indexes {
		at, known := slices.BinarySearchFunc(v.links, index, compareIndex)
		var was, is net.HardwareAddr
		if known {
			was = v.links[at].Attrs().HardwareAddr
			v.links = slices.Delete(v.links, at, at+1)
		}
		if l, err := h.LinkByIndex(index); err == nil {
			v.links, is = slices.Insert(v.links, at, l), l.Attrs().HardwareAddr
		} else if !errors.As(err, &netlink.LinkNotFoundError{}) {
			return err
		}
		if !bytes.Equal(was, is) {
			v.macs = nil
		}
	}
	return nil
}

func (v *linkView) ownMACs() map[[6]byte]bool {
	if v.macs == nil {
		v.macs = make(map[[6]byte]bool, len(v.links))
		v.macs[[6]byte{}] = true // the loopback's, which netlink does not report
		for _, l := range v.links {
			if mac := l.Attrs().HardwareAddr; len(mac) == 6 {
				v.macs[[6]byte(mac)] = true
			}
		}
	}
	return v.macs
}

func (v *linkView) has(index int) bool {
	_, found := slices.BinarySearchFunc(v.links, index, compareIndex)
	return found
}

func compareIndex(l netlink.Link, index int) int { return cmp.Compare(l.Attrs().Index, index) }

// linkEvents collects the scope of the next check, also while a slow one runs.
type linkEvents struct {
	woken wait.Token

	mu   sync.Mutex
	next scope
}

func (e *linkEvents) note(m syscall.NetlinkMessage) {
	if len(m.Data) < unix.SizeofIfInfomsg {
		return
	}
	defer e.woken.Notify()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next.changed == nil {
		e.next.changed = map[int]bool{}
	}
	e.next.changed[int(nl.DeserializeIfInfomsg(m.Data).Index)] = true
}

func (e *linkEvents) noteLoss() {
	defer e.woken.Notify()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.next = everything
}

func (e *linkEvents) take() (s scope) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, e.next = e.next, scope{}
	return s
}

// watchLinks feeds events until ctx ends. While it cannot subscribe, each attempt asks for a whole check.
func (g *Guard) watchLinks(ctx context.Context) {
	for {
		socket, err := g.subscribe()
		if err == nil {
			err = socket.Follow(ctx, func() error { g.events.noteLoss(); return nil }, g.events.note)
		}
		if ctx.Err() != nil || errors.Is(err, errClosed) {
			return
		}
		g.log.Warn("guard cannot follow link events; new interfaces are found by the periodic check", "err", err)
		g.events.noteLoss()
		if wait.Sleep(ctx, g.opts.recheck) != nil {
			return
		}
	}
}

func (g *Guard) subscribe() (socket *nlwatch.Socket, err error) {
	g.attaching.Lock() // Keeps Close from closing the namespace.
	defer g.attaching.Unlock()
	if g.isClosed() {
		return nil, errClosed
	}
	err = g.ns.do(func() error {
		socket, err = nlwatch.Subscribe(unix.RTNLGRP_LINK)
		return err
	})
	return socket, err
}
