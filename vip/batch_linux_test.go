package vip

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil"
)

// loopbackHost is a Host in the test's own network namespace, where lo has index 1.
func loopbackHost(t *testing.T) *Netlink {
	t.Helper()
	if os.Getenv("RAFTVIP_NETNS_INSIDE") == "" {
		t.Skip("needs root and RAFTVIP_NETNS=1")
	}
	h, err := OpenHost()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return h
}

// changesOf makes changes of n addresses of lo.
func changesOf(kind ChangeKind, n int) []Change {
	var changes []Change
	for i := range n {
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{127, 5, byte(i / 250), byte(1 + i%250)}), 32)
		changes = append(changes, Change{Kind: kind, Link: 1, Address: KernelAddress{Prefix: p, Protocol: AddrProtocol, NoPrefixRoute: true}})
	}
	return changes
}

// has returns how many of the changes' addresses are on lo.
func has(t *testing.T, h *Netlink, changes []Change) int {
	t.Helper()
	links, err := h.Links()
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, l := range links {
		for _, a := range l.Addresses {
			if slices.ContainsFunc(changes, func(c Change) bool { return c.Link == l.Index && c.Address.Prefix == a.Prefix }) {
				n++
			}
		}
	}
	return n
}

func TestNetnsBatchAddsAndDeletesManyAddresses(t *testing.T) {
	h := loopbackHost(t)
	add, del := changesOf(AddAddress, 1000), changesOf(DeleteAddress, 1000)
	if errs := h.Change(add); errs != nil || has(t, h, add) != 1000 {
		t.Fatalf("add: %v, %d are there", errors.Join(errs...), has(t, h, add))
	}
	// All fail, each with an answer of its own.
	for i, err := range h.Change(add) {
		if !errors.Is(err, ErrExists) {
			t.Errorf("%d again: %v", i, err)
		}
	}
	// One in four is there no more, one in five is for no link.
	for i := range del {
		if i%5 == 1 {
			del[i].Link = 12345
		}
	}
	gone := slices.Collect(func(yield func(Change) bool) {
		for i := 0; i < len(del); i += 4 {
			if del[i].Link == 1 && !yield(del[i]) {
				return
			}
		}
	})
	if errs := h.Change(gone); errs != nil {
		t.Error(errors.Join(errs...))
	}
	for i, err := range h.Change(del) {
		if want := i%5 == 1 || i%4 == 0; errors.Is(err, ErrGone) != want || (err != nil) != want {
			t.Errorf("delete %d: %v", i, err)
		}
	}
	if n := has(t, h, add); n != 200 {
		t.Errorf("%d are left, want those that were to be deleted from no link", n)
	}
	if errs := h.Change(changesOf(RefreshAddress, 1000)); errs != nil || has(t, h, add) != 1000 {
		t.Errorf("refresh: %v, %d are there", errors.Join(errs...), has(t, h, add))
	}
	if errs := h.Change(changesOf(DeleteAddress, 1000)); errs != nil || has(t, h, add) != 0 {
		t.Errorf("delete: %v, %d are there", errors.Join(errs...), has(t, h, add))
	}
	if errs := h.Change(nil); errs != nil {
		t.Error(errs)
	}
}

// A batch of which answers are lost is one that failed in part: what is not known
// is not taken for done, and the next batch is not answered with what is left of it.
func TestNetnsBatchWithLostRepliesFailsInPart(t *testing.T) {
	h := loopbackHost(t)
	if err := unix.SetsockoptInt(h.changes.s.GetFd(), unix.SOL_SOCKET, unix.SO_RCVBUF, 1); err != nil { // the least there is
		t.Fatal(err)
	}
	add := changesOf(AddAddress, 200)
	if errs := h.Change(add); errs != nil {
		t.Fatal(errors.Join(errs...))
	}
	start := time.Now()
	lost := 0
	for i, err := range h.Change(add) {
		if errors.Is(err, errNoAnswer) {
			lost++
		} else if !errors.Is(err, ErrExists) {
			t.Errorf("%d: %v", i, err)
		}
	}
	if lost == 0 || time.Since(start) >= answerTimeout*time.Millisecond { // a loss must be noticed, not waited out
		t.Errorf("%d answers were lost, it took %v", lost, time.Since(start))
	}
	if errs := h.Change(changesOf(DeleteAddress, 200)); errs != nil {
		t.Error(errors.Join(errs...))
	}
}

// A watcher that cannot keep up gets a Snapshot in place of what was lost, and no event from
// before that Snapshot.
func TestNetnsWatchOverflowGivesASnapshot(t *testing.T) {
	h := loopbackHost(t)
	h2 := loopbackHost(t)
	ctx, cancel := context.WithCancel(t.Context())
	var snapshots, added, removed atomic.Int64
	ready, hold := make(chan struct{}), make(chan struct{})
	done := make(chan error, 1)
	go func() {
		done <- h.Watch(ctx, func(e Event) {
			switch e.Kind {
			case AddressAdded:
				added.Add(1)
			case AddressRemoved:
				removed.Add(1)
			case Snapshot:
				snapshots.Add(1)
				ready <- struct{}{}
				<-hold
			}
		})
	}()
	change := func(op ChangeKind) {
		t.Helper()
		testutil.Must(t, errors.Join(h2.Change(changesOf(op, 1000))...))
	}
	<-ready
	for range 20 {
		change(RefreshAddress)
	}
	change(DeleteAddress) // these events are lost
	hold <- struct{}{}
	testutil.Receive(t, ready, "a second snapshot")
	// The buffer holds two takes of a thousand addresses.
	for range 2 {
		change(AddAddress)
		change(DeleteAddress)
	}
	close(hold)
	testutil.Eventually(t, "the events after the snapshot", func() bool { return removed.Load() >= 2000 || snapshots.Load() > 2 })
	if added.Load() != 2000 || snapshots.Load() != 2 {
		t.Fatalf("%d additions and %d snapshots, want 2000 and 2", added.Load(), snapshots.Load())
	}
	start := time.Now()
	cancel()
	if err := <-done; err != nil || time.Since(start) > time.Second {
		t.Errorf("Watch returned %v after %v", err, time.Since(start))
	}
}

func TestNetlinkErrorRepliesAreParsed(t *testing.T) {
	answer := func(size int, flags uint16, seq uint32, errno int32, rest ...byte) []byte {
		b := binary.NativeEndian.AppendUint32(nil, uint32(size))
		b = binary.NativeEndian.AppendUint16(b, unix.NLMSG_ERROR)
		b = binary.NativeEndian.AppendUint16(b, flags)
		b = binary.NativeEndian.AppendUint32(b, seq)
		b = binary.NativeEndian.AppendUint32(b, 7)
		b = binary.NativeEndian.AppendUint32(b, uint32(errno))
		return append(b, rest...)
	}
	text := binary.NativeEndian.AppendUint16(nil, 8)
	text = append(binary.NativeEndian.AppendUint16(text, unix.NLMSGERR_ATTR_MSG), "no!\x00"...)
	header := func(size uint32) []byte {
		return append(binary.NativeEndian.AppendUint32(nil, size), make([]byte, 12)...)
	}
	capped := answer(44, unix.NLM_F_CAPPED|unix.NLM_F_ACK_TLVS, 5, -int32(unix.EEXIST), append(header(100), text...)...)
	whole := answer(48, unix.NLM_F_ACK_TLVS, 6, -int32(unix.ENODEV), append(append(header(20), 1, 2, 3, 4), text...)...)
	for name, tt := range map[string]struct {
		b    []byte
		want []answerMessage
	}{
		"nothing":   {nil, nil},
		"ack":       {answer(20, 0, 3, 0), []answerMessage{{seq: 3}}},
		"two":       {append(slices.Clone(capped), whole...), []answerMessage{{5, unix.EEXIST, "no!"}, {6, unix.ENODEV, "no!"}}},
		"cut":       {capped[:43], nil},
		"too short": {answer(12, 0, 3, 0), nil},
		"no text":   {answer(36, 0, 3, -1, header(36)...), []answerMessage{{3, unix.EPERM, ""}}},
		"request too long": {answer(48, unix.NLM_F_ACK_TLVS, 6, -1, append(append(header(2000), 1, 2, 3, 4), text...)...),
			[]answerMessage{{6, unix.EPERM, ""}}},
		"request too short": {answer(48, unix.NLM_F_ACK_TLVS, 6, -1, append(append(header(3), 1, 2, 3, 4), text...)...),
			[]answerMessage{{6, unix.EPERM, ""}}},
		"other first": {append([]byte{17, 0, 0, 0, 99, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, answer(20, 0, 9, 0)...), []answerMessage{{seq: 9}}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []answerMessage
			for b := tt.b; ; {
				m, rest, ok := nextAnswer(b)
				if !ok {
					break
				}
				got, b = append(got, m), rest
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestNetnsDeletionsOnALinkThatIsGoneReportErrGone(t *testing.T) {
	h := loopbackHost(t)
	var changes []Change
	for i := range 20 {
		ip := netip.AddrFrom16([16]byte{0: 0xfd, 15: byte(1 + i)})
		changes = append(changes, Change{Kind: DeleteAddress, Link: 12345, Address: KernelAddress{Prefix: netip.PrefixFrom(ip, 128)}})
	}
	errs := h.Change(changes)
	for i := range changes {
		if err := errorOf(errs, i); !errors.Is(err, ErrGone) {
			t.Errorf("change %d: %v, want ErrGone", i, err)
		}
	}
}
