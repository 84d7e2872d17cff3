package keepalived

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// The files with which "raftvip migrate" instructs the daemon. A reboot removes them, and starts one of the two programs.
const (
	// SuccessionPath has a Succession. The daemon removes it when it has taken over.
	SuccessionPath = "/run/raftvip-migrate.json"
	// ReturnDir exists while "raftvip migrate --undo" starts keepalived beside the daemon.
	ReturnDir = "/run/raftvip-undo"
)

// A Succession lets the daemon start beside keepalived. Until keepalived has ended with a Legacy, the daemon votes,
// but leaves addresses, routes, VRRP and hooks alone.
type Succession struct {
	// LeadUntil is the end of the time in which the node may hold the lease, as boottime.Now. No other node can replace
	// a failing keepalived meanwhile, so the permission must not outlast a killed command.
	LeadUntil time.Duration `json:"lead_until,omitempty"`
	// Legacy is set just before keepalived is killed.
	Legacy *Legacy `json:"legacy,omitempty"`
}

// A Legacy is what a killed keepalived leaves behind.
type Legacy struct {
	// PIDs are its processes.
	PIDs []int `json:"pids"`
	// Masters are the instances of which it is the master.
	Masters []string `json:"masters,omitempty"`
	// Hooks are the hooks that still run. The kernel sends them SIGTERM when keepalived dies, but spares their children.
	Hooks []RunningHook `json:"hooks,omitempty"`
}

// A RunningHook is a child process of keepalived, and leads a process group. It comes with the lines that may have started it.
type RunningHook struct {
	PID   int          `json:"pid"`
	Lines []config.Pos `json:"lines"`
}

// ReadSuccession returns nil if the file does not exist.
func ReadSuccession(path string) (*Succession, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s := new(Succession)
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return s, nil
}
