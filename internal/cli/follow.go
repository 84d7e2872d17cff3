package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/service"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// followFlags say what the addresses of a new cluster follow.
type followFlags struct {
	services []string
	settings state.Settings
}

func (f *followFlags) register(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.services, "service", nil, "systemd `SERVICE` that the owner must have up; may be repeated")
	c.Flags().Func("check", "prefer a node on which this `URL` of the loopback passes", oneURL(&f.settings.Check))
	c.Flags().Func("require", "let only a node own on which this `URL` of the loopback passes, such as a database's primary", oneURL(&f.settings.Require))
}

func oneURL(to *string) func(string) error {
	return func(url string) error {
		if *to != "" {
			return errors.New("only one URL is allowed")
		}
		*to = url
		return state.CheckURL(url)
	}
}

// parse checks the names of the services.
func (f *followFlags) parse() (err error) {
	for i, unit := range f.services {
		if f.services[i], err = config.ParseService(unit); err != nil {
			return usageError{fmt.Errorf("--service: %w", err)}
		}
	}
	switch {
	case len(f.services) > state.MaxServices:
		return usageError{fmt.Errorf("--service: at most %d services are allowed", state.MaxServices)}
	case len(f.services) > 0 && !systemctl.Booted():
		return api.WithHint(errors.New("--service needs systemd, which this machine does not run"),
			"omit --service, and use --check, or vrrp_track_process in the configuration file")
	}
	return nil
}

// try looks at the services and URLs on this node. It refuses a service that is not installed, unless forced.
func (f *followFlags) try(ctx context.Context, m service.Manager, node string, force bool) (warnings []string, _ error) {
	for _, name := range f.services {
		u, err := m.Show(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("ask systemd about service %s: %w", name, err)
		}
		if u.Absent() && !force {
			return nil, api.WithHint(fmt.Errorf("this machine has no service %s", name),
				"find its name with: systemctl list-unit-files --type service; if it is installed later, add --force")
		}
		warnings = append(warnings, u.Warnings(name, node)...)
	}
	if why := tryURL(ctx, m, f.settings.Check); why != "" {
		warnings = append(warnings, fmt.Sprintf("check %s fails on %s (%s)", f.settings.Check, node, why))
	}
	if why := tryURL(ctx, m, f.settings.Require); why != "" {
		warnings = append(warnings, fmt.Sprintf("%s fails on %s (%s); the addresses are not served until it passes on a node", f.settings.Require, node, why))
	}
	return warnings, nil
}

func tryURL(ctx context.Context, m service.Manager, url string) (failure string) {
	if url == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return service.Failure(m.Request(ctx, url))
}

func (f *followFlags) print(w io.Writer) {
	printLines(w, "tracked service ", f.services)
	if f.settings.Check != "" {
		fmt.Fprintln(w, "checked URL", f.settings.Check)
	}
	if f.settings.Require != "" {
		fmt.Fprintln(w, "required URL", f.settings.Require)
	}
}
