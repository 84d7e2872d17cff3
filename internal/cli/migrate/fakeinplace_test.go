package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/testutil"
)

// fakePlace is the part of a fakeHost that a migration in place uses. With the zero value, each migration is a move.
type fakePlace struct {
	inPlace bool
	scripts []Script
	// drained, leads and passive describe the daemon.
	drained, leads, passive bool
	// guarded is true while the guard's unit runs. covered has the true text of each covered file.
	guarded bool
	covered map[string][]byte
	// hookless is true while keepalived has read a copy.
	hookless bool
	// legacy is what the daemon has inherited.
	legacy *keepalived.Legacy
	// usurps makes a keepalived beside the daemon become the master, whatever the daemon is.
	usurps bool
	// version is what keepalived prints for --version, if that is not "". mayNotCreateFIFO is true under SELinux.
	version          string
	mayNotCreateFIFO bool
}

var errNoPlace = errors.New("this machine only moves")

func (h *fakeHost) CanCover() error {
	if !h.inPlace {
		return errNoPlace
	}
	return nil
}

func (h *fakeHost) Version(_ context.Context, program string) (string, error) {
	if program != oldProgram {
		return "", os.ErrNotExist
	}
	return cmp.Or(h.version, "Keepalived v2.2.7 (01/16,2022)"), nil
}

func (h *fakeHost) Scripts([]int) ([]Script, error) { return h.scripts, h.CanCover() }

func (h *fakeHost) Advertised(ctx context.Context, instances []*config.Instance) ([]string, error) {
	if h.serves {
		return []string{instances[0].Name}, nil
	}
	<-ctx.Done()
	return nil, nil
}

func (h *fakeHost) succession() *keepalived.Succession {
	s, err := keepalived.ReadSuccession(h.Path(keepalived.SuccessionPath))
	testutil.Must(h.t, err)
	return s
}

// Kill fails the test if clients would notice.
func (h *fakeHost) Kill([]int) error {
	if err := h.step("kill"); err != nil {
		return err
	}
	if h.passive && h.serves && !h.leads {
		h.t.Errorf("keepalived is killed as the master after %q, and the daemon has no lease", h.steps)
	}
	if !exists(h.migrationOf().runtimeDropIn()) {
		h.t.Errorf("keepalived is killed after %q, and systemd would restart it", h.steps)
	}
	h.old.active, h.hookless = false, false
	if s := h.succession(); s != nil && s.Legacy != nil && h.own.active {
		h.legacy, h.passive = s.Legacy, false
		return os.Remove(h.Path(keepalived.SuccessionPath))
	}
	return nil
}

func (h *fakeHost) migrationOf() *Migration { return &Migration{Host: h, old: service{Unit: oldUnit}} }

func (h *fakeHost) Cover(path string, text []byte) error {
	if err := h.step("cover"); err != nil {
		return err
	}
	if !h.guarded {
		h.t.Errorf("%s is covered after %q, and nothing would uncover it after a kill of the command", path, h.steps)
	}
	own, err := os.ReadFile(path)
	if h.covered == nil {
		h.covered = make(map[string][]byte)
	}
	h.covered[path] = own
	return errors.Join(err, os.WriteFile(path, text, 0o644))
}

func (h *fakeHost) Uncover(path string) error {
	if err := h.step("uncover"); err != nil {
		return err
	}
	defer delete(h.covered, path)
	return os.WriteFile(path, h.covered[path], 0o644)
}

// guardVerb performs a command for the guard's unit.
func (h *fakeHost) guardVerb(verb string) error {
	if err := h.step(verb, guardUnit); err != nil {
		return err
	}
	h.guarded = verb != "stop"
	if !h.guarded && (h.hookless || len(h.covered) > 0) {
		h.t.Errorf("the guard stops after %q, and keepalived lacks its hooks", h.steps)
	}
	return os.RemoveAll(h.Path(keepalived.ReturnDir))
}

// oldReads makes keepalived read its file. From a copy, it reports the state that it reaches beside the daemon.
func (h *fakeHost) oldReads() {
	h.hookless = h.old.active && strings.Contains(h.read(oldFile), statesFIFO)
	state := map[bool]string{true: "MASTER", false: "BACKUP"}[h.serves || h.usurps]
	if h.hookless && !h.mayNotCreateFIFO {
		h.write(statesFIFO, fmt.Sprintf("INSTANCE \"V\" BACKUP 100\nINSTANCE \"V\" %s 100\n", state))
	}
}

// callInPlace answers the requests that only a migration in place makes.
func (h *fakeHost) callInPlace(in any) (answered bool, err error) {
	switch in := in.(type) {
	case api.DrainRequest:
		err = h.step("undrain")
		h.drained = h.drained && err != nil
	case api.TransferRequest:
		err = h.step("transfer")
		if s := h.succession(); err == nil && (h.drained || s == nil || s.LeadUntil == 0) {
			err = errors.New("the node cannot take over")
		}
		h.leads = err == nil
	case api.ReloadRequest:
		if in.Stage == config.StageExpect {
			return true, h.step("stage expect")
		}
		if in.Stage != config.StageLeft {
			return false, nil
		}
		if h.hookless || !h.old.active {
			h.t.Errorf("the daemon leaves after %q, and no keepalived runs hooks", h.steps)
		}
		err = h.step("stage left")
		h.passive = err == nil
	default:
		return false, nil
	}
	return true, err
}

// describePlace completes a status.
func (h *fakeHost) describePlace(st *api.Status) {
	st.Config.Passive = h.passive
	own := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.ID == st.Node.ID })
	st.Nodes[own].Drained = h.drained
	if !h.passive {
		return
	}
	st.VRRP = nil
	if g := &st.Groups[0]; h.leads || len(st.Nodes) == 1 {
		h.leads, g.Owner, g.LeaseRemaining = true, st.Node.Name, 1
	}
}
