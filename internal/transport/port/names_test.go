package port

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestHostNamesResolveWithoutBlockingADial(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		one, two := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
		lookups, slow := 0, time.Duration(0)
		answer, failure := []netip.Addr{one}, error(nil)
		n := &Names{Lookup: func(ctx context.Context, _ string) ([]netip.Addr, error) {
			lookups++
			select {
			case <-time.After(slow):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			return answer, failure
		}}
		defer n.Close()
		ask := func(want ...netip.Addr) {
			t.Helper()
			began := time.Now()
			got, err := n.Addresses(context.Background(), "lb1.example")
			synctest.Wait() // a lookup may have begun in the background
			if !slices.Equal(got, want) || len(want) > 0 && err != nil {
				t.Errorf("addresses: %v, %v; want %v", got, err, want)
			}
			if len(want) > 0 && lookups > 2 && time.Since(began) > 0 {
				t.Errorf("waited %v for a name server, with an address at hand", time.Since(began))
			}
		}
		failure = errors.New("no such host")
		ask()
		for range 100 {
			ask() // no tight loop
		}
		if lookups != 1 {
			t.Errorf("%d lookups at once", lookups)
		}
		time.Sleep(lookupAgain)
		failure = nil
		ask(one)
		n.Answered("lb1.example", one)

		// A name server that is slow, and then silent.
		slow, answer = 9*time.Second, []netip.Addr{two}
		time.Sleep(lookupEvery)
		ask(one)
		time.Sleep(slow)
		synctest.Wait()
		ask(two, one) // the last one that worked is the last resort
		slow = time.Hour
		n.Missed("lb1.example")
		time.Sleep(lookupAgain)
		ask(two, one)
		time.Sleep(lookupTime)
		synctest.Wait()
		ask(two, one)

		// The next run begins with what worked.
		m := &Names{Lookup: n.Lookup}
		defer m.Close()
		m.Remember(n.Worked())
		if got, err := m.Addresses(context.Background(), "lb1.example"); err != nil || !slices.Equal(got, []netip.Addr{one}) {
			t.Errorf("after a restart: %v, %v", got, err)
		}
	})
}
