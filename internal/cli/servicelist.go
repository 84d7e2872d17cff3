package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
)

// A listedService is a line of service list.
type listedService struct {
	Node string `json:"node"`
	api.Service
}

// serviceUnknown is the state of a service on a node that does not respond.
const serviceUnknown api.ServiceState = "unknown"

func serviceListCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List the tracked services and their state on each node", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var st api.Status
			if err := ask(cmd, g, api.PathStatus, struct{}{}, &st); err != nil {
				return err
			}
			all := listServices(st.Nodes)
			return g.show(cmd.OutOrStdout(), all, func() { printServiceList(cmd.OutOrStdout(), all) })
		},
	}
	g.jsonFlag(c)
	return c
}

func listServices(nodes []api.Node) []listedService {
	all := []listedService{}
	for _, n := range nodes {
		for _, s := range n.Services {
			if !n.Alive {
				s = api.Service{Name: s.Name, State: serviceUnknown}
			}
			all = append(all, listedService{n.Name, s})
		}
	}
	return all
}

func printServiceList(w io.Writer, all []listedService) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no address follows a service; to track one, run: raftvip service track SERVICE")
		return
	}
	var rows [][]string
	for _, s := range all {
		rows = append(rows, []string{s.Name, s.Node, s.stateText()})
	}
	table(w, "SERVICE\tNODE\tSTATE", rows)
}

func (s listedService) stateText() string {
	switch {
	case s.Checking:
		return "checking"
	case s.Error != "":
		return "down: " + s.Error
	case s.JustStarted():
		return "up, just started"
	case s.State == api.ServiceNew:
		return string(api.ServiceUp)
	case s.State == api.ServiceDown && s.Cause != "":
		return "down: " + s.WhatHappened()
	}
	return string(s.State)
}
