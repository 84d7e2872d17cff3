// Command manpage converts Markdown to a man page, so that the documentation is written once.
//
//	go run ./internal/lab/cmd/manpage raftvip.conf 5 'configuration of raftvip' <docs/configuration.md
package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: manual NAME SECTION WHAT <MARKDOWN >PAGE")
		os.Exit(2)
	}
	text, err := io.ReadAll(os.Stdin)
	if err == nil {
		_, err = io.WriteString(os.Stdout, page(os.Args[1], os.Args[2], os.Args[3], string(text)))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// page is a man page with the text as its description.
func page(name, section, what, text string) string {
	head := fmt.Sprintf("# \"%s\" \"%s\" \"\" \"raftvip\" \"raftvip\"\n\n# NAME\n\n%s - %s\n\n# DESCRIPTION\n\n", strings.ToUpper(name), section, name, what)
	const foot = "\n\n# FILES\n\nThe pages NAME.md that are spoken of are in /usr/share/doc/raftvip.\n"
	return copyable(string(md2man.Render([]byte(head + plain(text) + foot))))
}

var (
	title = regexp.MustCompile(`(?m)\A# .*\n+`)
	// Links lead nowhere in a terminal: to this page, and to another one.
	here  = regexp.MustCompile(`\[([^\]]+)\]\(#[\w-]+\)`)
	other = regexp.MustCompile(`\[([^\]]+)\]\((?:[\w.]+/)*([\w-]+\.md)(?:#[\w-]+)?\)`)
)

// plain writes tables as lists of what each row's first cell means: a terminal is too narrow
// for them.
func plain(text string) string {
	text = here.ReplaceAllString(title.ReplaceAllString(text, ""), "$1")
	text = other.ReplaceAllString(text, "$1 ($2)")
	var out strings.Builder
	var head []string
	code := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "```") {
			code = !code
		}
		if code || !strings.HasPrefix(line, "|") {
			if head != nil {
				out.WriteString("\n<!-- the end of the list -->\n\n")
			}
			head = nil
			out.WriteString(line)
			continue
		}
		row := cells(line)
		switch {
		case head == nil:
			head = row
		case strings.Trim(strings.Join(row, ""), "-: ") == "":
		default:
			out.WriteString(item(head, row))
		}
	}
	return out.String()
}

// item is a row: the first cell is explained by the second, and further ones are named by
// the head of their column.
func item(head, row []string) string {
	var text []string
	for i, cell := range row[1:] {
		switch name := head[i+1]; {
		case cell == "":
		case i == 0 || name == "":
			text = append(text, cell)
		default:
			text = append(text, name+": "+cell)
		}
	}
	if row[0] == "" || len(text) == 0 {
		return "\n" + row[0] + strings.Join(text, ". ") + "\n\n"
	}
	return "\n" + row[0] + "\n: " + strings.Join(text, ". ") + "\n\n"
}

// cells takes a row apart; \| is no border.
func cells(line string) []string {
	line = strings.ReplaceAll(strings.TrimSpace(line), `\|`, "\x00")
	row := strings.Split(strings.Trim(line, "|"), "|")
	for i := range row {
		row[i] = strings.ReplaceAll(strings.TrimSpace(row[i]), "\x00", "|")
	}
	return row
}

// copyable has hyphens of the text stay what they are: troff prints others, which no shell
// takes for the beginning of an option. No word is divided, and no line is stretched.
func copyable(roff string) string {
	var out strings.Builder
	for line := range strings.Lines(roff) {
		if !strings.HasPrefix(line, ".") && !strings.Contains(line, ` \- `) {
			line = strings.ReplaceAll(strings.ReplaceAll(line, `\-`, "-"), "-", `\-`)
		}
		out.WriteString(line)
		if strings.HasPrefix(line, ".TH ") {
			out.WriteString(".nr HY 0\n.nh\n.ad l\n")
		}
	}
	return out.String()
}
