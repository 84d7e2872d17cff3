package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestManualPageRendersInATerminal: a page reads well in a terminal, and its commands can be copied from there.
func TestManualPageRendersInATerminal(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const text = "# Title\n\nSee [hooks](hooks.md#commands).\n\n| Word | Value | Default |\n| --- | --- | --- |\n| `weight` | `N [a\\|b]` | 0 |\n| `flag` | | off |\n\n" +
		"```\nraftvip join --token-file -    # | no table\n```\n"
	roff := page("x.conf", "5", "what it is", text)
	cmd := exec.Command("man", "-l", "-")
	cmd.Stdin, cmd.Env = strings.NewReader(roff), append(os.Environ(), "MANWIDTH=80", "LC_ALL=C.UTF-8", "MANPAGER=cat")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"NAME\n       x.conf - what it is\n", "See hooks (hooks.md).\n", "       weight N [a|b]. Default: 0\n", "       flag   Default: off\n",
		"raftvip join --token-file -    # | no table\n",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
}
