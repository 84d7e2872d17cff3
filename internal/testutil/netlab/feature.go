package netlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// EnvVM is 1 in a guest of internal/lab/cmd/vmtest. There every skipped test is compared with a table,
// and the whole machine, with its clock, is the tests' own.
const EnvVM = "RAFTVIP_VM"

// A Feature is something that not every kernel has. It is found by trying it, without code of
// the product, whose faults must not look like something that the kernel lacks.
type Feature struct {
	name  string
	probe func() error
}

// newFeature runs probe once, in a network namespace of its own.
func newFeature(name string, probe func() error) Feature {
	return Feature{name, sync.OnceValue(func() error {
		return onThread(func() error {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return err
			}
			return probe()
		})
	})}
}

// accepted is a probe that runs a command, whose words spaces separate.
func accepted(command string) func() error {
	return func() error {
		args := strings.Fields(command)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
		return nil
	}
}

const loopbackIndex = 1

var (
	// TCX attaches eBPF programs to interfaces by links (Linux 6.6).
	TCX = newFeature("tcx", func() error {
		_, err := link.QueryPrograms(link.QueryOptions{Target: loopbackIndex, Attach: ebpf.AttachTCXIngress})
		return err
	})
	// NetdevEgress is nftables' hook for frames that leave an interface (Linux 5.16).
	NetdevEgress = newFeature("the egress hook of nftables",
		accepted("nft add table netdev t ; add chain netdev t c { type filter hook egress device lo priority 0 ; }"))
	// AddressProtocol is IFA_PROTO, which says who has made an address (Linux 5.18).
	AddressProtocol = newFeature("IFA_PROTO", probeAddressProtocol)
	// Netem is the queueing discipline that loses, delays, duplicates and reorders.
	Netem = newFeature("netem", accepted("tc qdisc add dev lo root netem"))
)

// probeAddressProtocol sends the attribute without its value, which only a kernel that knows it refuses.
func probeAddressProtocol() error {
	const ifaProto = 11
	msg := nl.NewIfAddrmsg(unix.AF_INET)
	msg.Index, msg.Prefixlen = loopbackIndex, 32
	req := nl.NewNetlinkRequest(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_ACK)
	req.AddData(msg)
	req.AddData(nl.NewRtAttr(unix.IFA_LOCAL, []byte{192, 0, 2, 1}))
	req.AddData(nl.NewRtAttr(ifaProto, nil))
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); !errors.Is(err, unix.ERANGE) {
		return errors.Join(errors.ErrUnsupported, err)
	}
	return nil
}

// Present tells whether the kernel has the feature. It needs root.
func (f Feature) Present() bool { return f.probe() == nil }

// Needs ends the test if the kernel lacks the feature, and names it. That is a failure, but
// under [EnvVM].
func Needs(t TB, f Feature) {
	t.Helper()
	switch err := f.probe(); {
	case err == nil:
	case os.Getenv(EnvVM) == "1":
		t.Skipf("the kernel lacks %s", f.name)
	default:
		t.Fatalf("the kernel lacks %s (%v); make kernels runs this test on others", f.name, err)
	}
}

// NeedsGuard is Needs for what a kind of guard rests on, named as in a configuration.
func NeedsGuard(t TB, kind string) {
	t.Helper()
	switch kind {
	case "bpf-tcx":
		Needs(t, TCX)
	case "nft":
		Needs(t, NetdevEgress)
	}
}

// StepClock steps the wall clock, which no namespace confines. It refuses to but under [EnvVM].
func StepClock(by time.Duration) error {
	if os.Getenv(EnvVM) != "1" {
		return errors.New("step the clock: this machine is not the tests' own")
	}
	to := unix.NsecToTimespec(time.Now().Add(by).UnixNano())
	return unix.ClockSettime(unix.CLOCK_REALTIME, &to)
}
