package announce

import (
	"context"
	"log/slog"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
)

// TryClouds runs the preflight of each cloud announcer that a configuration gives to the instances, with drivers
// of its own. It returns the first failure, or nil. Of c it needs only Node and Runner.
func TryClouds(ctx context.Context, c Config, file *config.Config, instances []Instance) *message.Error {
	c.Log = slog.New(slog.DiscardHandler) // the caller prints the failure
	a := &Announcers{Config: c}
	defer a.running.Wait()
	for _, u := range unitsOf(file, instances) {
		if u.by.Kind != config.AnnounceCloud {
			continue
		}
		t := &task{unit: u, kind: a.kindOf(file, u.by, u.instance)}
		d := t.open()
		answer := d.Ask(ctx, a.request(t, message.Preflight))
		if d.Close(); answer.Error != nil {
			return answer.Error
		}
	}
	return nil
}
