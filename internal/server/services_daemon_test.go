package server_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestDoctorWarnsAboutACheckThatNamesAVirtualAddress(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		script := func(host string) string { return "vrrp_script web {\n script \"/bin/true http://" + host + "/\"\n}\n" }
		const tracked = "track_script { web }"
		all := w.Start(script("127.0.0.1")+dt.File(150, tracked), script(dt.VIP.String())+dt.File(100, tracked), script(dt.VIP.String())+dt.File(50))
		r := dt.Must[doctor.Report](all[0], api.PathDoctor, none)
		for node, want := range map[string]bool{"n1": false, "n2": true, "n3": false} {
			if hasFinding(r, doctor.CheckAddress, doctor.Warn, node, "vrrp_script web names the virtual address") != want {
				t.Errorf("%s: want a warning: %t; got %+v", node, want, r.Findings)
			}
		}
	})
}

func TestDoctorOffersToTrackACheckedService(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		pgrep := filepath.Join(t.TempDir(), "pgrep")
		testutil.Must(t, os.Symlink("/bin/true", pgrep))
		m := w.Start("vrrp_script alive {\nscript \"" + pgrep + " haproxy\"\n}\n" + dt.File(100, "track_script { alive }"))[0]
		offers := func() bool {
			return hasFinding(dt.Must[doctor.Report](m, api.PathDoctor, none), doctor.CheckService, doctor.OK, "n1", "downloads finish")
		}
		if offers() {
			t.Error("doctor offers to track a service that is not installed")
		}
		if m.Units.Set("haproxy", true); !offers() {
			t.Error("doctor does not offer to track haproxy")
		}
	})
}
