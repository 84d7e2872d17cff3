package server

import (
	"context"
	"net/netip"

	"github.com/raftvip/raftvip/internal/doctor"
)

// nextBootProblems names each stopped keepalived that will start with one of a node's virtual addresses.
func nextBootProblems(ctx context.Context, host Host, node doctor.Subject) (out []doctor.Problem) {
	if node.Witness {
		return nil
	}
	var addrs []netip.Addr
	for _, v := range node.VIPs {
		addrs = append(addrs, v.Prefix.Addr())
	}
	for _, w := range host.KeepalivedAtNextBoot(ctx, addrs) {
		out = append(out, doctor.Problem{Seen: w.Text, Do: w.Fix})
	}
	return printable(out)
}
