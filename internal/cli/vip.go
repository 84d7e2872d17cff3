package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
)

func vipCommand(g *globals) *cobra.Command {
	ls := &cobra.Command{
		Use: "list", Short: "List the virtual addresses", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return list(cmd, g, api.PathVIPs, struct{}{}, func(w io.Writer, vips []api.VIP) {
				var rows [][]string
				for _, v := range vips {
					rows = append(rows, []string{v.Prefix.String(), v.Instance, dash(v.Dev), dash(v.Owner)})
				}
				table(w, "ADDRESS\tINSTANCE\tINTERFACE\tOWNER", rows)
			})
		},
	}
	g.jsonFlag(ls)
	var in api.VIPRequest
	add := &cobra.Command{
		Use: "add ADDRESS[/LENGTH][@INTERFACE]", Short: "Add a virtual address to the cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if in.Prefix, in.Dev, err = parseNewVIP(args[0]); err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "asking the network whether %s is in use ...\n", in.Prefix.Addr())
			return call(cmd, g, api.PathVIPAdd, in, func(d api.Done) string {
				printLines(cmd.ErrOrStderr(), "warning: ", d.Warnings)
				return fmt.Sprintf("virtual address %s added", in.Prefix)
			})
		},
	}
	add.Flags().StringVar(&in.Instance, "instance", "", "add the address to `INSTANCE` (default \"default\")")
	add.Flags().BoolVar(&in.Force, "force", false, "add it even if another machine answers for it")
	g.jsonFlag(add)
	var forceDel bool
	del := &cobra.Command{
		Use: "del ADDRESS[/LENGTH][@INTERFACE]", Short: "Delete a virtual address from the cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix, dev, err := parseVIP(args[0])
			if err != nil {
				return err
			}
			in := api.VIPRequest{Prefix: prefix, Dev: dev, Force: forceDel, Exact: strings.Contains(args[0], "/")}
			return call(cmd, g, api.PathVIPDel, in, func(api.Done) string {
				return fmt.Sprintf("virtual address %s deleted", prefix.Addr())
			})
		},
	}
	del.Flags().BoolVar(&forceDel, "force", false, "delete it even if it is the last virtual address")
	g.jsonFlag(del)
	return parentCommand("vip", "List, add or delete virtual addresses", ls, add, del)
}
