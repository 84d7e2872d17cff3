package cli

import (
	"fmt"
	"io"
	"regexp"
	"slices"
)

// manualNote tells the reader of a message where a page that it cites is on the machine.
const manualNote = "note: the packages install the pages of docs/ in /usr/share/doc/raftvip"

var citedPage = regexp.MustCompile(`(^|[\s("])docs/[\w/-]+\.md`)

func citesManual(texts ...string) bool { return slices.ContainsFunc(texts, citedPage.MatchString) }

// printManualNote prints manualNote if one of some texts cites a page.
func printManualNote(w io.Writer, texts ...string) {
	if citesManual(texts...) {
		fmt.Fprintln(w, manualNote)
	}
}
