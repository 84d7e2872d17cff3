// Package logpage writes the manual's list of log messages, for the site and the packages.
package logpage

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/internal/monitor/logid"
)

// Source is the catalog in the repository. The manual links to it, and the site and the packages
// lead those links to the page.
const Source = "internal/monitor/logid/messages.txt"

const head = "# Log messages\n\n" +
	"Each line that the daemon or a shared witness logs at level info or above has one of these IDs as its `" + logid.Key + "`. " +
	"`*` stands for any text.\n\n" +
	"| ID | Level | Message |\n| --- | --- | --- |\n"

// Markdown returns the page.
func Markdown() string {
	var page strings.Builder
	page.WriteString(head)
	for _, m := range logid.Messages() {
		if m.Text != "" {
			fmt.Fprintf(&page, "| %s | %s | `%s` |\n", m.ID, strings.ReplaceAll(m.Levels, ",", ", "), m.Text)
		}
	}
	return page.String()
}
