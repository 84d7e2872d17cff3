package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
)

func servicesText(all []api.Service) string {
	var texts []string
	for _, s := range all {
		texts = append(texts, serviceText(s))
	}
	return strings.Join(texts, ", ")
}

func serviceText(s api.Service) string {
	switch down := s.State == api.ServiceDown; {
	case s.IsCheck() && s.Checking:
		return "check pending"
	case s.IsCheck() && down:
		return "check fails"
	case s.IsCheck():
		return "check passes"
	case s.Checking:
		return s.Name + " being checked"
	case down && s.Cause == api.ServiceHung:
		return s.Name + " hangs"
	case s.JustStarted():
		return s.Name + " just started"
	case s.State == api.ServiceNew:
		return s.Name + " " + string(api.ServiceUp)
	}
	return s.Name + " " + string(s.State)
}

// printPorts writes what the nodes have found by knocking on each other's ports, and the URL that they check.
func printPorts(w io.Writer, nodes []api.Node) {
	var rows [][]string
	url := ""
	for _, n := range nodes {
		for _, p := range n.Ports {
			rows = append(rows, []string{n.Name, strconv.Itoa(int(p.Number)), dash(p.Service), portText(p)})
		}
		for _, s := range n.Services {
			if s.IsCheck() {
				url = s.Name
			}
		}
	}
	if url != "" {
		fmt.Fprintln(w, "Each node checks", url)
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		table(w, "NODE\tPORT\tSERVICE\tSTATE", rows)
	}
}

func portText(p api.Port) string {
	switch p.State {
	case api.PortOpen:
		return fmt.Sprintf("answers %s at %s", p.From, p.Host)
	case api.PortClosed:
		return fmt.Sprintf("closed to %s at %s: %s", p.From, p.Host, p.Detail)
	}
	return "not verified: " + p.Detail
}
