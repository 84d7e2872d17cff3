package service

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// TryURLs requests the URLs of some settings once. It returns why each has failed, or "".
func TryURLs(ctx context.Context, m Manager, s state.Settings) (check, require string) {
	try := func(url string, within time.Duration) string {
		if url == "" {
			return ""
		}
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		return Failure(m.Request(ctx, url))
	}
	return try(s.Check, checkTimeout), try(s.Require, requireTimeout)
}
