package service

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

// failedToStart reports whether the server has exited with an error, and nothing runs in its place.
func (u Unit) failedToStart() bool {
	exited := u.Result == "exit-code" || u.Result == "start-limit-hit"
	return exited && (u.ActiveState == "failed" || u.SubState == "auto-restart")
}

// unboundAddress returns the address that a failed service could not bind for lack of ip_nonlocal_bind, or "".
// Only the service's log has that reason.
func unboundAddress(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	journal := exec.CommandContext(ctx, "journalctl", "--boot", "--lines=30", "--output=cat", "--unit="+name+".service")
	journal.Env = []string{}   // without NOTIFY_SOCKET
	log, _ := journal.Output() // without a journal the hint is the general one
	if address := unboundIn(string(log)); sysctl.IsOff(sysctl.NonlocalBindFor(address)) {
		return address
	}
	return ""
}

// loggedAddress matches an IP address as servers log it, often with its port.
var loggedAddress = regexp.MustCompile(`\d{1,3}(\.\d{1,3}){3}(:\d{1,5})?|\b[0-9a-f]{4}(:[0-9a-f]{0,5}){2,8}`)

// unboundIn returns the address in the last line of a log that reports EADDRNOTAVAIL, or "".
func unboundIn(log string) (address string) {
	for line := range strings.Lines(strings.ToLower(log)) {
		if strings.Contains(line, "cannot assign requested address") && !strings.Contains(line, "connect") {
			address = loggedAddress.FindString(line)
		}
	}
	return address
}
