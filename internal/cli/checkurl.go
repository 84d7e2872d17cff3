package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/check/urlcheck"
)

func checkURLCommand() *cobra.Command {
	var insecure bool
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "check-url URL",
		Short: "Check a URL or TCP port; for vrrp_script on systems without curl",
		Long: `Exit with 0 if an http:// or https:// URL answers a GET with a status of 200 to 399,
or if tcp://HOST:PORT accepts a connection, and with 1 if not. It follows no redirect
and uses no proxy. It is meant as a vrrp_script in the container image.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if timeout <= 0 {
				return usageError{fmt.Errorf("--timeout %s: must be more than 0", timeout)}
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			err := urlcheck.Checker{Dial: new(net.Dialer).DialContext, Insecure: insecure}.Check(ctx, args[0])
			if errors.Is(err, urlcheck.ErrBadURL) {
				return usageError{err}
			}
			return err
		},
	}
	c.Flags().BoolVarP(&insecure, "insecure", "k", false, "do not verify the server's certificate")
	c.Flags().DurationVar(&timeout, "timeout", 3*time.Second, "fail if there is no response within `TIME`")
	return c
}
