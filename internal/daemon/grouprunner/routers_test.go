package grouprunner

import (
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/vrrp"
)

func TestSummarizeServices(t *testing.T) {
	for name, tt := range map[string]struct {
		service api.Service
		want    vrrp.Services
	}{
		"it runs":                 {api.Service{Name: "app", State: api.ServiceUp}, vrrp.Services{MayBeStarting: true}},
		"the operator stopped it": {api.Service{Name: "app", State: api.ServiceDown, Cause: api.ServiceStopped}, vrrp.Services{Down: true}},
		"it crashed":              {api.Service{Name: "app", State: api.ServiceDown, Cause: api.ServiceCrashed}, vrrp.Services{Down: true, Crashed: true}},
		"it is back from a stop":  {api.Service{Name: "app", State: api.ServiceNew, Cause: api.ServiceStopped}, vrrp.Services{New: true, MayBeStarting: true}},
		"it is back from a crash": {api.Service{Name: "app", State: api.ServiceNew, Cause: api.ServiceCrashed}, vrrp.Services{New: true, MayBeStarting: true, Crashed: true}},
		"systemd starts it":       {api.Service{Name: "app", State: api.ServiceDown, Starting: true}, vrrp.Services{Down: true, MayBeStarting: true, UnitStarting: true}},
		"the check fails":         {api.Service{Name: "http://127.0.0.1/", State: api.ServiceDown}, vrrp.Services{Down: true, MayBeStarting: true}},
	} {
		if got := summarizeServices(health.GroupReport{Services: []api.Service{tt.service}}); got != tt.want {
			t.Errorf("%s: summarizeServices = %+v, want %+v", name, got, tt.want)
		}
	}
}
