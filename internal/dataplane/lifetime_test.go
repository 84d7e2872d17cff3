package dataplane

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/vip/guard"
)

func TestOnlyTCXMakesAddressesPermanent(t *testing.T) {
	for _, kind := range []guard.Kind{guard.BPFTCX, guard.BPFClsact, guard.NFT, guard.Lifetime, guard.Off} {
		if got := addressLifetime(kind, true, time.Second); (got == 0) != (kind == guard.BPFTCX) {
			t.Errorf("guard %s: lifetime %v", kind, got)
		}
	}
	if addressLifetime(guard.BPFTCX, false, time.Second) == 0 {
		t.Error("the address that nothing cleans up never expires")
	}
}
