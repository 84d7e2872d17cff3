package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/vip"
)

// A CloudTrial asks whether this machine could move addresses under a value of --cloud. It changes nothing.
type CloudTrial struct {
	Cloud     string
	File      *config.Config
	Instances []state.Instance
	// root and platform show which agents the machine has.
	root     fs.FS
	platform machine.Platform
}

// Asks reports whether the trial has a question for a provider. Without --cloud, it only asks
// what a move would destroy, and only Azure's driver can tell.
func (t CloudTrial) Asks() bool {
	return t.Cloud != "" || slices.ContainsFunc(t.File.Clouds, func(c *config.Cloud) bool { return c.Settings.Driver == "azure" })
}

// Run is for commands that run without a daemon. Its error has a hint.
func (t CloudTrial) Run(ctx context.Context, node string) (announce.Trial, error) {
	links, err := machineLinks()
	if err != nil {
		return announce.Trial{}, err
	}
	runner := script.NewExecutor()
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	serving.Go(func() { runner.Serve(ctx) })
	return t.RunWith(ctx, machine.OnPlatform(), announce.Config{Node: node, Runner: runner}, links)
}

// RunWith is Run with the caller's drivers and its view of the machine.
func (t CloudTrial) RunWith(ctx context.Context, platform machine.Platform, drivers announce.Config, links []vip.Link) (announce.Trial, error) {
	t.root, t.platform = os.DirFS("/"), platform
	return t.run(ctx, drivers, links)
}

func (t CloudTrial) run(ctx context.Context, drivers announce.Config, links []vip.Link) (found announce.Trial, _ error) {
	if t.Cloud == "" {
		return t.losses(ctx, drivers, links), nil
	}
	provider, _, _ := strings.Cut(t.Cloud, " ")
	file, page := t.File.Under(state.Settings{Cloud: t.Cloud}), "docs/cloud/"+strings.TrimSuffix(provider, "_robot")+".md"
	if _, err := script.LookupBundled(announce.CloudProgram); err != nil && drivers.OpenCloud == nil {
		return found, api.WithHint(err, "install the package "+announce.CloudProgram)
	}
	if path := file.CloudOf(config.Announcer{Name: provider}).Settings.Credentials; path != "" {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return found, api.WithHint(fmt.Errorf("%s needs %s in %s", provider, credentialsOf(provider), path),
				fmt.Sprintf("paste it into this command, and end with Ctrl-D (%s): install -D -m 600 /dev/stdin %s", page, path))
		}
	}
	instances, err := announcedOn(links, file, t.Instances)
	if err != nil {
		return found, api.WithHint(err, "leave the interface out, or name one that this command lists: ip -brief address")
	}
	found, failure := announce.TryClouds(ctx, drivers, file, instances)
	if failure == nil {
		agents := GuestProblems(t.root, t.platform, nil, found.Plans, file.Delivered(t.Instances, config.ByProvider))
		found.Warnings = append(found.Warnings, warningsOf(agents)...)
		return found, nil
	}
	hint := "let this machine reach the provider's API and metadata service; a proxy needs HTTPS_PROXY in /etc/default/raftvip, and in the environment of init and join"
	switch failure.Class {
	case message.Auth:
		hint = "give this machine's role or token the permissions that it needs"
	case message.Config:
		hint = "correct that" + otherWays(provider)
	}
	return found, api.WithHint(fmt.Errorf("cannot move the addresses through %s: %w", provider, failure), hint+"; see "+page)
}

// losses is the trial of the announcers that only the file names. Their other faults refuse nothing: the daemon reports them.
func (t CloudTrial) losses(ctx context.Context, drivers announce.Config, links []vip.Link) (out announce.Trial) {
	const unknown = "cannot check whether a move would drop an address from a load balancer: "
	instances, err := announcedOn(links, t.File, t.Instances)
	if err != nil {
		return announce.Trial{Warnings: []string{unknown + err.Error()}}
	}
	found, failure := announce.TryClouds(ctx, drivers, t.File, instances)
	if failure != nil {
		out.Warnings = []string{unknown + failure.Error()}
	}
	out.Losses = found.Losses
	return out
}

func credentialsOf(provider string) string {
	switch provider {
	case "openstack":
		return "a clouds.yaml"
	case "hetzner_robot":
		return "the webservice's USER:PASSWORD"
	case "hetzner", "digitalocean":
		return "an API token"
	}
	return "its credentials"
}

// otherWays continues a hint, if the provider has several ways to move an address.
func otherWays(provider string) string {
	var all []string
	for _, w := range message.CloudDrivers[provider].Ways {
		all = append(all, fmt.Sprintf("--cloud %q", strings.TrimSpace(provider+" "+w.Word+" "+w.More)))
	}
	if len(all) < 2 {
		return ""
	}
	return ", or name the way: " + strings.Join(all, ", ")
}

// announcedOn returns the instances as a daemon with these interfaces would pass them to its announcers.
func announcedOn(links []vip.Link, file *config.Config, instances []state.Instance) (out []announce.Instance, _ error) {
	for one := range slices.Chunk(instances, 1) {
		in := announce.Instance{Name: one[0].Name, Group: one[0].Group}
		for _, p := range placement.Resolve(one, file, links, nil) {
			if p.Err != nil {
				return nil, fmt.Errorf("%s: %w", p.Address.Prefix.Addr(), p.Err)
			}
			in.Addresses = append(in.Addresses, announce.Address{Prefix: p.Address.Prefix, Dev: p.Given, Link: p.Link})
		}
		out = append(out, in)
	}
	return out, nil
}

// RefuseLosses refuses addresses whose move would destroy something at the provider.
func RefuseLosses(losses []string) error {
	if len(losses) == 0 {
		return nil
	}
	return state.Refuse(state.CodeBadRequest, announce.LossAdvice+"; to accept that loss, repeat with --force", "%s", display.Clean(strings.Join(losses, "; ")))
}

// RefuseHeld refuses to take an address from a machine that has none of the members' names.
func RefuseHeld(held []announce.Holding, members []string) error {
	for _, h := range held {
		if !slices.Contains(members, h.Holder) {
			return state.Refuse(state.CodeAddressInUse, "choose a free address; to take this one from that machine, repeat with --force",
				"%s is in use: the provider delivers it to %s", h.Address, display.Clean(h.Holder))
		}
	}
	return nil
}
