package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// pluginResults are the words and exit codes of the Monitoring Plugins interface.
var pluginResults = map[api.HealthState]struct {
	word string
	code int
}{
	api.Healthy: {"OK", 0}, api.Degraded: {"WARNING", 1}, api.Outage: {"CRITICAL", 2}, api.Unknown: {"UNKNOWN", 3},
}

// reportAsPlugin is status --check. failure is the error of the status request. It goes to w too,
// because a monitoring system reads only standard output.
func reportAsPlugin(w io.Writer, health api.Health, failure error, asJSON bool) error {
	if failure != nil {
		health = api.Health{State: api.Unknown, Reason: display.Line(failure.Error())}
	}
	result := pluginResults[health.State]
	if !asJSON {
		// A bar would start the performance data.
		fmt.Fprintf(w, "RAFTVIP %s - %s\n", result.word, strings.ReplaceAll(health.String(), "|", "/"))
	} else if err := printJSON(w, health); err != nil {
		return err
	}
	if result.code != exitOK {
		return quietError{result.code}
	}
	return nil
}
