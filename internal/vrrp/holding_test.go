package vrrp

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/vip"
)

// fakeHolding has what was Set, at once.
type fakeHolding struct {
	gates.NoHolding
	mu       sync.Mutex
	wanted   vip.Wanted
	announce []string
	closed   bool
	retained []netip.Addr
}

func (k *fakeHolding) Retain(addrs []netip.Addr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.retained = addrs
}

func (k *fakeHolding) Set(w vip.Wanted) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wanted = w
}

func (k *fakeHolding) Status() vip.Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	st := vip.Status{Own: k.wanted.Own, Applied: true}
	for _, a := range k.wanted.Addresses {
		st.Addresses = append(st.Addresses, vip.AddressStatus{Address: a, Wanted: true, Present: k.wanted.Own})
	}
	return st
}

func (k *fakeHolding) Release(context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wanted.Own = false
	return nil
}

func (k *fakeHolding) Counter(repeat int, delay time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.announce = append(k.announce, fmt.Sprintf("%d, %v", repeat, delay))
}

func (k *fakeHolding) Close(context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	return nil
}

func address(s string) vip.Address {
	return vip.Address{Prefix: netip.MustParsePrefix(s), Link: "eth0"}
}
