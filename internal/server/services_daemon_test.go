package server_test

import (
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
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
