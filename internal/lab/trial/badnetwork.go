package trial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// badNetworkFaults leave all nodes connected, but badly.
func badNetworkFaults() []Fault {
	return []Fault{
		{Name: "loss-20", Title: "20 % loss between the nodes", inject: lose(20)},
		{Name: "loss-30", Title: "30 % loss between the nodes", inject: lose(30)},
		{Name: "loss-50", Title: "50 % loss between the nodes", inject: lose(50)},
		{Name: "loss-power", Title: "power loss at 20 % loss", Moves: true, CutsClient: true, inject: powerUnderLoss(20)},
		{Name: "loss-power-50", Title: "power loss at 50 % loss", Moves: true, CutsClient: true, inject: powerUnderLoss(50)},
		{Name: "full-link", Title: "the owner fills its 20 Mbit/s link", inject: fillLink},
	}
}

// lose makes every node drop a share of the packets that it gets from the others.
func lose(percent int) injector {
	return func(ctx context.Context, r *Rig, _ *netlab.Host) (undo, error) {
		onAll := func(ctx context.Context, command string) (err error) {
			for _, h := range r.Lab.Nodes() {
				_, failed := h.Exec(ctx, "nft", command)
				err = errors.Join(err, failed)
			}
			return err
		}
		rules := ""
		for _, match := range []string{"meta l4proto 112", "th dport 7355", "th sport 7355"} {
			rules += fmt.Sprintf("%s numgen random mod 100 < %d drop; ", match, percent)
		}
		return func(ctx context.Context) error { return onAll(ctx, "delete table inet lossy") },
			onAll(ctx, "table inet lossy { chain in { type filter hook input priority 0; "+rules+"}; }")
	}
}

func powerUnderLoss(percent int) injector {
	return func(ctx context.Context, r *Rig, o *netlab.Host) (undo, error) {
		heal, err := lose(percent)(ctx, r, o)
		if err = errors.Join(err, sleep(ctx, time.Second)); err != nil {
			return heal, err
		}
		back, err := power(ctx, r, o)
		return both(heal, back), err
	}
}

// fillLink keeps about half a second of ordinary traffic in the owner's queue. Clients wait in that
// queue too, so only Result.Moves and Result.Transitions say something about the product.
func fillLink(ctx context.Context, r *Rig, o *netlab.Host) (undo, error) {
	const shape = "tc qdisc add dev eth0 root handle 1: tbf rate 20mbit burst 16k limit 2m && tc qdisc add dev eth0 parent 1:1 pfifo_fast"
	const flows, discardPort = 10, 9
	if _, err := o.Exec(ctx, "sh", "-c", shape); err != nil {
		return nil, err
	}
	var sockets []*net.UDPConn
	var senders sync.WaitGroup
	heal := func(ctx context.Context) error {
		for _, s := range sockets {
			s.Close()
		}
		senders.Wait()
		_, err := o.Exec(ctx, "tc", "qdisc", "del", "dev", "eth0", "root")
		return err
	}
	to, payload := netip.AddrPortFrom(r.Lab.Client(0).Addr4(netlab.Front), discardPort), make([]byte, 1400)
	return heal, o.Do(func() error {
		for range flows {
			s, err := net.ListenUDP("udp4", nil)
			if err != nil {
				return err
			}
			sockets = append(sockets, s)
			senders.Go(func() {
				for err == nil { // a full send buffer paces the flow
					_, err = s.WriteToUDPAddrPort(payload, to)
				}
			})
		}
		return nil
	})
}
