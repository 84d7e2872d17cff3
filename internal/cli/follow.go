package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// followFlags are the services and settings of a new cluster.
type followFlags struct {
	services []string
	set      state.SetCommand
	settings state.Settings // the result of set
	units    []service.Unit // of services, as try has found them
}

func (f *followFlags) register(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.services, "service", nil, "prefer a node on which this systemd `SERVICE` is up; may be repeated")
	settingFlags(c, &f.set)
}

// parse checks the names of the services, and the settings.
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
	f.set = settings.WithCloudTimeout(f.set, state.Settings{})
	f.settings, err = f.set.AppliedTo(state.Settings{})
	return err
}

// try looks at the services, the URLs and the file of this node. It refuses a service that is not installed, unless forced.
func (f *followFlags) try(ctx context.Context, m service.Manager, file *config.Config, node string, force bool) (warnings []string, _ error) {
	for _, name := range f.services {
		u, err := m.Show(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("ask systemd about service %s: %w", name, err)
		}
		if u.Absent() && !force {
			return nil, api.WithHint(fmt.Errorf("this machine has no service %s", name),
				"find its name with: systemctl list-unit-files --type service; if it is installed later, add --force")
		}
		f.units = append(f.units, u)
		warnings = append(warnings, u.Warnings(name, node)...)
	}
	warnings = append(warnings, settings.Conflicts(f.set, file, node)...)
	warnings = append(warnings, settings.CheckWarnings(f.set, state.Settings{}, file, node)...)
	if settings.KeepsTimeout(f.set, file) {
		f.set.Timeout, f.settings.Timeout = nil, 0
	}
	check, require := service.TryURLs(ctx, m, f.settings)
	if check != "" {
		warnings = append(warnings, fmt.Sprintf("check %s fails on %s (%s)", display.WithoutQuery(f.settings.Check), node, check))
	}
	if require != "" {
		warnings = append(warnings, fmt.Sprintf("%s fails on %s (%s); the addresses are not served until it passes on a node", display.WithoutQuery(f.settings.Require), node, require))
	}
	return warnings, nil
}

// trySockets warns if the services that try has found do not listen on a virtual address.
func (f *followFlags) trySockets(file *config.Config, node string, instances []state.Instance) (warnings []string) {
	if len(f.units) == 0 {
		return nil
	}
	var sockets tcpport.Diag
	defer sockets.Close()
	listeners, err := sockets.Listeners()
	if err != nil {
		return []string{"cannot tell where the services listen: " + err.Error()}
	}
	var ports []service.Port
	for i, u := range f.units {
		ports = append(ports, u.PortsIn(listeners, f.services[i])...)
	}
	s := &state.State{Instances: instances}
	p, found := clientpath.OffVirtual(ports, file.Under(f.settings), s)
	if found && !doctor.MayServe(s.VirtualAddresses(), clientpath.ClientPorts(p)) {
		text, fix := clientpath.DescribeMisbound(p, node)
		return []string{text + "; " + fix}
	}
	return nil
}

func (f *followFlags) print(w io.Writer, file *config.Config) {
	printLines(w, "tracked service ", f.services)
	printSettings(w, settings.View{State: &state.State{Settings: f.settings, Services: f.services}, File: file}.Named(f.set))
}
