package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"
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
			return checkURL(ctx, args[0], insecure)
		},
	}
	c.Flags().BoolVarP(&insecure, "insecure", "k", false, "do not verify the server's certificate")
	c.Flags().DurationVar(&timeout, "timeout", 3*time.Second, "fail if there is no response within `TIME`")
	return c
}

// checkURL returns nil if the service at target is healthy, and a usageError if target is no
// URL that it can check.
func checkURL(ctx context.Context, target string, insecure bool) error {
	u, err := url.Parse(target)
	switch {
	case err != nil || u.Hostname() == "":
	case u.Scheme == "http" || u.Scheme == "https":
		return checkHTTP(ctx, u, insecure)
	case u.Scheme == "tcp" && u.Port() != "":
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", u.Host)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	return usageError{fmt.Errorf("URL %q: must be http://HOST/PATH, https://HOST/PATH or tcp://HOST:PORT", target)}
}

func checkHTTP(ctx context.Context, u *url.URL, insecure bool) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	client := http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: insecure}, DisableKeepAlives: true},
		// A redirect may lead to another node, whose health says nothing about this one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusOK || resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s answers with status %d", u.Redacted(), resp.StatusCode)
	}
	return nil
}
