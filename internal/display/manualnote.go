package display

import (
	"fmt"
	"io"
	"regexp"
	"slices"
)

// ManualNote tells the reader of a message where a page that it cites is on the machine.
const ManualNote = "note: the packages install the pages of docs/ in /usr/share/doc/raftvip"

var citedPage = regexp.MustCompile(`(^|[\s("])docs/[\w/-]+\.md`)

// CitesManual reports whether one of some texts cites a page.
func CitesManual(texts ...string) bool { return slices.ContainsFunc(texts, citedPage.MatchString) }

// PrintManualNote prints ManualNote if one of some texts cites a page.
func PrintManualNote(w io.Writer, texts ...string) {
	if CitesManual(texts...) {
		fmt.Fprintln(w, ManualNote)
	}
}
