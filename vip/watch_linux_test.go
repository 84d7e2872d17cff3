package vip

import (
	"net/netip"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/internal/sys/addrmark"
)

func TestOnlyOwnAdditionsHaveTheMark(t *testing.T) {
	for name, tt := range map[string]struct {
		kind     ChangeKind
		protocol uint8
		want     bool
	}{
		"a virtual address is added":   {AddAddress, AddrProtocol, true},
		"a virtual address is renewed": {RefreshAddress, AddrProtocol, true},
		"a virtual address is removed": {DeleteAddress, AddrProtocol, false},
		"another address is added":     {AddAddress, 0, false},
	} {
		change := Change{Kind: tt.kind, Link: 2, Address: KernelAddress{Prefix: netip.MustParsePrefix("192.0.2.100/24"), Protocol: tt.protocol}}
		messages, err := syscall.ParseNetlinkMessage(appendChange(nil, change, 1, false))
		if err != nil {
			t.Fatal(err)
		}
		if got := addrmark.Added(messages[0]); got != tt.want {
			t.Errorf("%s: addrmark.Added() = %v, want %v", name, got, tt.want)
		}
	}
}
