package cli

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestPeersTextDoesNotReachTheServersShell(t *testing.T) {
	const text = "'; reboot; echo '\nssh-rsa AAAA x"
	line, err := authorizeLine("vote", []api.TiebreakLogin{{Name: "lb1"}, {Name: text, Refused: []byte(text)}})
	if err != nil || strings.Count(line, "'") != 4 || strings.ContainsAny(line, ";\n") {
		t.Errorf("the line is %q, %v", line, err)
	}
	if line, err := authorizeLine("vote", []api.TiebreakLogin{{Name: "lb1"}, {Name: "lb2", Refused: []byte("ssh-ed25519 AAAA")}}); err == nil {
		t.Errorf("a key of another size gives %q", line)
	}
}

// The new file displaces the keys with which a node logs in to its present register.
func TestECDSAAdviceProtectsThePresentRegisterBeforeItsCommand(t *testing.T) {
	const want = "add it to both servers, and only then rename it"
	advice := sshSetup{}.ecdsaAdvice()
	if before, _, _ := strings.Cut(advice, "ssh-keygen"); !strings.Contains(before, want) {
		t.Errorf("ecdsaAdvice() = %q, want %q before the command", advice, want)
	}
}
