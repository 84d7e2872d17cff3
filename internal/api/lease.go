package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// A Lease says until when this node owns a group.
type Lease struct {
	Group string `json:"group"`
	Owner bool   `json:"owner"`
	Term  uint64 `json:"term"`
	// End is when the lease expires unless it is renewed, in seconds since boot as in /proc/uptime.
	// It is 0 if this node is not the owner.
	End float64 `json:"lease_end"`
}

// Leases calls f with the lease of a group when ownership begins or ends, and as the lease is
// renewed. The group may be "" if there is only one. Leases returns when ctx ends, or with an error
// that matches ErrNoDaemon when the daemon closes the stream.
func (c *Client) Leases(ctx context.Context, group string, f func(Lease)) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://raftvip"+PathLease+"?group="+url.QueryEscape(group), nil)
	if err != nil {
		return fmt.Errorf("call daemon: %w", err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return c.failed(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return decodeAnswer(resp, nil)
	}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		var l Lease
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		f(l)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return ErrNoDaemon // the daemon closed the stream
}
