package cli

import (
	"fmt"
	"io"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// printHooks shows the last run of each command that the node's file names for changes of
// state.
func printHooks(w io.Writer, hooks []api.Hook) {
	if len(hooks) == 0 {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, h := range hooks {
		took, result := seconds(h.Took), h.Result
		if h.Running {
			took, result = "-", "is running"
		}
		if h.Output != "" {
			result += ": " + h.Output
		}
		rows = append(rows, []string{h.Hook, dash(h.Name), dash(h.State), display.Time(h.At), took, display.Line(result)})
	}
	table(w, "HOOK\tNAME\tSTATE\tLAST RUN\tTOOK\tRESULT", rows)
}
