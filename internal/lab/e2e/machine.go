package e2e

import (
	"context"
	"fmt"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Boot starts machines with systemd in the nodes of a lab, and installs the program, its
// unit, which is at the path of deploy/raftvip.service, and its file where packages have them.
func Boot(ctx context.Context, lab *netlab.Lab, binary, unit string) ([]*netlab.Machine, error) {
	return BootFrom(ctx, lab, "/", func(m *netlab.Machine) error {
		if err := m.Install(binary, "/usr/sbin/raftvip", 0o755); err != nil {
			return err
		}
		if err := m.Install(unit, "/usr/lib/systemd/system/raftvip.service", 0o644); err != nil {
			return err
		}
		for _, name := range []string{"raftvip-scripts.service", "raftvip-track@.service"} {
			if err := m.Install(filepath.Join(filepath.Dir(unit), name), "/usr/lib/systemd/system/"+name, 0o644); err != nil {
				return err
			}
		}
		if err := m.Install(filepath.Join(filepath.Dir(unit), "package", "raftvip.conf"), "/etc/raftvip/raftvip.conf", 0o640); err != nil {
			return err
		}
		_, err := m.Must(ctx, "systemctl daemon-reload")
		return err
	})
}

// BootFrom starts machines with systemd and the files of the directory root in the nodes of a
// lab, called lb1, lb2 and so on, that know one another by name, and prepares each.
func BootFrom(ctx context.Context, lab *netlab.Lab, root string, prepare func(*netlab.Machine) error) ([]*netlab.Machine, error) {
	names := make(map[string]string)
	for i, h := range lab.Nodes() {
		names[h.Addr4(netlab.Front).String()] = fmt.Sprint("lb", i+1)
	}
	machines := make([]*netlab.Machine, len(lab.Nodes()))
	var all errgroup.Group
	for i, h := range lab.Nodes() {
		all.Go(func() (err error) {
			if machines[i], err = h.BootFrom(ctx, root, names[h.Addr4(netlab.Front).String()], names); err != nil {
				return err
			}
			return prepare(machines[i])
		})
	}
	return machines, all.Wait()
}
