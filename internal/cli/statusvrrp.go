package cli

import (
	"fmt"
	"io"
	"net/netip"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// printVRRP shows the instances that speak VRRP.
func printVRRP(w io.Writer, all []api.VirtualRouter) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, v := range all {
		mode := v.Mode
		if v.Mode == "hybrid" && v.Entitled {
			mode += ", advertising"
		}
		rows = append(rows, []string{
			v.Instance, mode, fmt.Sprintf("%d on %s", v.VRID, dash(v.Interface)), v.State, fmt.Sprint(v.Priority), masterText(v),
		})
	}
	table(w, "VRRP\tMODE\tROUTER\tHERE\tPRIORITY\tMASTER", rows)
	for _, v := range all {
		if v.Why != "" {
			fmt.Fprintf(w, "%s: %s\n", v.Instance, v.Why)
		}
		fmt.Fprintf(w, "%s: version %d, advertisement interval %s, %s\n", v.Instance, v.Version, seconds(v.AdvertInt), wayText(v))
		if v.Mode == "only" {
			printPlain(w, v)
		}
		for _, p := range v.Problems {
			fmt.Fprintf(w, "%s: %s %s; %d times, last %s ago\n", v.Instance, speakerText(p.From, p.Node), p.Text, p.Count, seconds(p.Age))
		}
	}
}

// printPlain shows what is not shown with a group.
func printPlain(w io.Writer, v api.VirtualRouter) {
	fmt.Fprintf(w, "%s: %s\n", v.Instance, v.Guarantee)
	if v.Check != nil {
		fmt.Fprintf(w, "%s: priority %s\n", v.Instance, v.Check.Arithmetic())
	}
	for _, a := range v.Addresses {
		fmt.Fprintf(w, "%s: %s on %s %s\n", v.Instance, a.Prefix, dash(a.Link), addressState(a))
	}
}

// masterText says who is master.
func masterText(v api.VirtualRouter) string {
	switch {
	case v.State == "master":
		return "this node"
	case v.Master == nil:
		return "-"
	}
	return fmt.Sprintf("%s, priority %d", speakerText(v.Master.Address, v.Master.Node), v.Master.Priority)
}

func speakerText(a netip.Addr, node string) string {
	if node == "" {
		return a.String()
	}
	return fmt.Sprintf("%s (node %s)", a, node)
}

// wayText says how advertisements travel.
func wayText(v api.VirtualRouter) string {
	if !v.Source.IsValid() {
		return "not advertising"
	}
	return fmt.Sprintf("from %s to %s, %d sent, %d received", v.Source, display.Join(v.Destinations, " "), v.Sent, v.Received)
}
