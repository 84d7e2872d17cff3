package announce

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// A Trial is what the providers have told a machine that passes their preflight checks.
type Trial struct {
	Warnings []string `json:"warnings,omitempty"`
	// Losses say what moves would destroy at the provider.
	Losses []string `json:"losses,omitempty"`
	// Self has the providers' names for the machine, and Held the addresses that another machine has.
	Self []string  `json:"self,omitempty"`
	Held []Holding `json:"held,omitempty"`
	// Plans has the requests that were tested.
	Plans []api.AnnouncerPlan `json:"-"`
}

// LossAdvice says what to do about one of Trial.Losses.
const LossAdvice = "use an address that no load balancer refers to, or put the nodes' own addresses behind the load balancer (docs/cloud/azure.md)"

// A Holding names the machine that has an address.
type Holding struct {
	Address netip.Addr `json:"address"`
	Holder  string     `json:"holder"`
}

// TryClouds runs the preflight of each cloud announcer that a configuration gives to the instances, with drivers
// of its own, and reads the holders. It ends at the first failure. Of c it needs only Node and Runner.
func TryClouds(ctx context.Context, c Config, file *config.Config, instances []Instance) (found Trial, _ *message.Error) {
	c.Log = slog.New(slog.DiscardHandler) // the caller prints the failure
	a := &Announcers{Config: c}
	defer a.running.Wait()
	for _, u := range unitsOf(file, instances) {
		if u.by.Kind != config.AnnounceCloud {
			continue
		}
		if failure := a.try(ctx, &task{unit: u, kind: a.kindOf(file, u.by, u.instance)}, &found); failure != nil {
			return found, failure
		}
	}
	return found, nil
}

func (a *Announcers) try(ctx context.Context, t *task, found *Trial) *message.Error {
	d := t.open()
	defer d.Close()
	preflight := a.request(t, message.Preflight)
	found.Plans = append(found.Plans, api.AnnouncerPlan{Announcer: title(t.by), Request: preflight})
	answer := d.Ask(ctx, preflight)
	if answer.Error != nil {
		return answer.Error
	}
	if answer.Loss != "" {
		found.Losses = append(found.Losses, answer.Loss)
	}
	if answer.Warning != "" && !slices.Contains(found.Warnings, answer.Warning) {
		found.Warnings = append(found.Warnings, answer.Warning)
	}
	read := a.request(t, message.Observe)
	for read.Addresses = range slices.Chunk(t.addresses, 1) { // an answer names only one holder
		ip, seen := read.Addresses[0].Address, d.Ask(ctx, read)
		if seen.Error != nil {
			found.Warnings = append(found.Warnings, fmt.Sprintf("cannot tell whether another machine has %s: %v", ip, seen.Error))
			break
		}
		found.Self = append(found.Self, seen.Self...)
		if seen.Holder != "" && !slices.Contains(seen.Self, seen.Holder) {
			found.Held = append(found.Held, Holding{ip, seen.Holder})
		}
	}
	return nil
}
