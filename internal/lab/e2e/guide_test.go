package e2e

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repository is the root of the source tree.
var repository = filepath.Join("..", "..", "..")

// A typedCommand is one command in a code block of the documentation.
type typedCommand struct {
	host   string // the name in its prompt; "" if there is none
	line   string // shell, with its continuation lines and here-document
	output string // what the page shows below it
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^( *)```(\\S*)\n(.*?)^ *```")
	prompted    = regexp.MustCompile(`^(?:(\w+)#|\$) +(.*)`)
	hereEnd     = regexp.MustCompile(`<<'?(\w+)'?$`)
)

// commandBlocks returns the blocks of a page that are marked as shell or not marked at all.
func commandBlocks(page string) (blocks [][]typedCommand) {
	for _, m := range fencedBlock.FindAllStringSubmatch(page, -1) {
		if !slices.Contains([]string{"", "console", "sh", "bash"}, m[2]) {
			continue
		}
		lines := strings.Split(strings.TrimSuffix(m[3], "\n"), "\n")
		for i := range lines {
			lines[i] = strings.TrimPrefix(lines[i], m[1])
		}
		blocks = append(blocks, parseCommands(lines))
	}
	return blocks
}

// parseCommands reads one block. If it begins with a prompt, lines without one are output.
func parseCommands(lines []string) (commands []typedCommand) {
	for i := 0; i < len(lines); i++ {
		c := typedCommand{line: lines[i]}
		if m := prompted.FindStringSubmatch(lines[i]); m != nil {
			c.host, c.line = m[1], m[2]
		} else if prompted.MatchString(lines[0]) {
			commands[len(commands)-1].output += lines[i] + "\n"
			continue
		}
		end := hereEnd.FindStringSubmatch(c.line)
		for i+1 < len(lines) && (strings.HasSuffix(lines[i], `\`) || end != nil && lines[i] != end[1]) {
			i++
			c.line += "\n" + lines[i]
		}
		commands = append(commands, c)
	}
	return commands
}

func TestCommandBlocksAreExtractedFromGuides(t *testing.T) {
	page := "```conf\nraft {\n```\n1. Step\n   ```\n   lb1# a \\\n   b\n   out\n   $ cat <<'END'\n   lb2# c\n   END\n   ```\n```sh\nd\ne\n```\n"
	want := [][]typedCommand{
		{{"lb1", "a \\\nb", "out\n"}, {"", "cat <<'END'\nlb2# c\nEND", ""}},
		{{line: "d"}, {line: "e"}},
	}
	if got := commandBlocks(page); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// notRun lists the documented commands that no test types, by their beginning.
var notRun = []string{
	"az ", "gcloud ", "oci ", "openstack ", // need an account with a cloud
	"ctr ", "kubeadm ", "kubectl ", // need a Kubernetes cluster
	"make ", "sudo make ", "RAFTVIP_WITNESS_SCALE=", "RAFTVIP_NETNS=1 go test ", // are themselves builds, tests or benchmarks
}

func (c typedCommand) runnable() bool {
	return !slices.ContainsFunc(notRun, func(prefix string) bool { return strings.HasPrefix(c.line, prefix) })
}

// runnableBlocks returns the blocks of a file that have a command for a test to type.
func runnableBlocks(t *testing.T, file string) [][]typedCommand {
	t.Helper()
	return runnableIn(string(get[[]byte](t)(os.ReadFile(file))))
}

func runnableIn(text string) [][]typedCommand {
	return slices.DeleteFunc(commandBlocks(text), func(block []typedCommand) bool {
		return !slices.ContainsFunc(block, typedCommand.runnable)
	})
}

// TestEveryGuideHasATestThatRunsIt: some test opens each page with commands as a guide, and a guide fails
// its test unless all its blocks are run.
func TestEveryGuideHasATestThatRunsIt(t *testing.T) {
	var tests strings.Builder
	for _, file := range get[[]string](t)(filepath.Glob("*_netns_test.go")) {
		tests.Write(get[[]byte](t)(os.ReadFile(file)))
	}
	opened := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?:\.guide\(|page: +)"([^"]+)"`).FindAllStringSubmatch(tests.String(), -1) {
		opened[m[1]] = true
	}
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/*/*.md"} {
		for _, file := range get[[]string](t)(filepath.Glob(filepath.Join(repository, pattern))) {
			page := get[string](t)(filepath.Rel(repository, file))
			if opened[page] {
				continue
			}
			for _, c := range slices.Concat(runnableBlocks(t, file)...) {
				// TestQuickStart types the lines with a prompt, without a pause.
				followed := page == "README.md" && promptLine.MatchString(c.host+"# "+c.line)
				if c.runnable() && !followed {
					t.Errorf("%s: no test runs %q; if it is no command, mark its block, as with ```text", page, c.line)
				}
			}
		}
	}
}
