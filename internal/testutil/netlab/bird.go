package netlab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// StartBIRD runs the installed BIRD in the host, logging to its output. At most once for each
// host.
func (l *Lab) StartBIRD(h *Host, config string) (*Proc, error) {
	base := l.bird(h)
	if err := os.WriteFile(base+".conf", []byte("log stderr all;\n"+config), 0o600); err != nil {
		return nil, fmt.Errorf("write configuration of BIRD of %s: %w", h.name, err)
	}
	return h.Start(Cmd{Args: []string{"bird", "-f", "-c", base + ".conf", "-s", base + ".sock", "-P", base + ".pid"}})
}

// AskBIRD returns what the host's BIRD answers to a command.
func (l *Lab) AskBIRD(ctx context.Context, h *Host, command string) (string, error) {
	return h.Exec(ctx, "birdc", "-s", l.bird(h)+".sock", command)
}

// bird is what the names of the files of the host's BIRD begin with.
func (l *Lab) bird(h *Host) string { return filepath.Join(l.dir, h.name+"-bird") }
