package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// This file replaces keepalived in place: the daemon starts beside it and gets the lease, and keepalived is then killed,
// so that it removes nothing and runs no script. DESIGN.md has the reasons for the order.

const (
	runtimeUnitDir = "/run/systemd/system"
	// killable makes systemd take a kill for a clean end, and spare the programs that hooks have started.
	killable = "[Service]\nRestart=no\nKillMode=process\nExecStop=\nExecStopPost=\nSuccessExitStatus=SIGKILL\nExecReload=\nExecReload=kill -HUP $MAINPID\n"
	// leadFor is how long the daemon may hold the lease beside keepalived after this command's last sign of life.
	leadFor = 5 * time.Second
)

func (m *Migration) runtimeDropIn() string {
	return filepath.Join(m.Host.Path(runtimeUnitDir), m.old.Unit+".d", "zz-raftvip-in-place.conf")
}

// amend gives keepalived's unit a drop-in until the next boot, at the latest.
func (m *Migration) amend(ctx context.Context, dropIn string) error {
	if err := write(m.runtimeDropIn(), []byte(dropIn)); err != nil {
		return err
	}
	return m.systemctl(ctx, "daemon-reload")
}

func (m *Migration) successionPath() string { return m.Host.Path(keepalived.SuccessionPath) }

// instruct tells the daemon beside keepalived what it may do.
func (m *Migration) instruct(s keepalived.Succession) error {
	text, _ := json.Marshal(s) // numbers and strings always encode
	return write(m.successionPath(), text)
}

// oldPIDs returns the processes of the keepalived that is replaced.
func (m *Migration) oldPIDs() (pids []int) {
	for _, p := range m.Host.Keepalived() {
		if p.VRRP && (p.Unit == m.old.Unit || p.Root == "" && p.File == m.old.File) {
			pids = append(pids, p.PIDs...)
		}
	}
	return pids
}

// midway reports whether a replacement in place has begun, and has not ended.
func (m *Migration) midway() bool {
	return m.old.InPlace && (exists(m.successionPath()) || exists(m.runtimeDropIn()))
}

// replace replaces keepalived in place. It continues after any step.
func (m *Migration) replace(ctx context.Context) error {
	st, err := m.status(ctx)
	hasInstances := err == nil && !st.Config.Passive
	earlier, err := keepalived.ReadSuccession(m.successionPath())
	switch wasKilled := earlier != nil && earlier.Legacy != nil; {
	case err != nil:
	case wasKilled && len(m.oldPIDs()) < len(earlier.Legacy.PIDs):
		err = m.Host.Kill(m.oldPIDs())
	case hasInstances && earlier == nil: // a keepalived is then that of a killed --undo
		err = m.killOld(ctx)
	case m.oldSpeaksVRRP():
		err = m.supplant(ctx)
		if mayGoBack := ctx.Err() == nil && m.oldSpeaksVRRP(); err != nil && mayGoBack {
			m.step("going back; %s has not been disturbed", m.old.Unit)
			return errors.Join(api.WithHint(err, beginAgain(err)), m.backOut(ctx))
		}
	default: // keepalived was stopped since, so there is nothing to inherit
		err = errors.Join(m.systemctl(ctx, "stop", ownUnit), ignoreMissing(os.Remove(m.successionPath())))
	}
	if err == nil {
		err = m.settleIn(context.WithoutCancel(ctx))
	}
	return api.WithHint(err, goOn)
}

// beginAgain is the hint after a failure that has left keepalived undisturbed.
func beginAgain(cause error) string {
	if refusal, refused := errors.AsType[*state.Refusal](cause); refused && refusal.Code == state.CodeSilences && refusal.Hint != "" {
		return refusal.Hint + "; then begin again"
	}
	return "fix the cause, and begin again"
}

// settleIn makes raftvip this machine's service, once keepalived has ended.
func (m *Migration) settleIn(ctx context.Context) error {
	if err := m.systemctl(ctx, "enable", "--now", ownUnit); err != nil {
		return err
	}
	err := m.await(ctx, "raftvip has taken over from "+m.old.Unit, func() error {
		if exists(m.successionPath()) {
			return errors.New("the daemon still waits for keepalived's end")
		}
		return m.undrain(ctx)
	})
	if err != nil {
		return err
	}
	if err := m.retire(ctx); err != nil {
		return err
	}
	return m.syncUnits()
}

// placeholderUnit takes over systemd's record of keepalived's unit.
const placeholderUnit = "raftvip-placeholder.service"

// freeName lets a running raftvip get keepalived's name. At a reload, systemd would merge its record of the stopped
// keepalived into that of raftvip, and lose track of the daemon. So that record is first merged into another unit.
func (m *Migration) freeName(ctx context.Context) error {
	dir := m.Host.Path(runtimeUnitDir)
	placeholder, link := filepath.Join(dir, placeholderUnit), filepath.Join(dir, m.old.Unit)
	if err := write(placeholder, []byte("[Service]\nType=oneshot\nExecStart=true\n")); err != nil {
		return err
	}
	err := os.Symlink(placeholderUnit, link)
	if target, _ := os.Readlink(link); target != placeholderUnit { // a killed command may have made it
		return err
	}
	return errors.Join(m.systemctl(ctx, "daemon-reload"), os.Remove(link), os.Remove(placeholder))
}

// passPIDFile gives keepalived's PID file to a daemon that has started without keepalived's name.
func (m *Migration) passPIDFile(ctx context.Context) error {
	pid, err := m.property(ctx, ownUnit, "MainPID")
	if err != nil {
		return err
	}
	return write(m.Host.Path(cmp.Or(m.old.PIDFile, defaultPIDFile)), []byte(pid+"\n"))
}

// supplant kills keepalived when the daemon can continue its work. Until then keepalived notices nothing.
func (m *Migration) supplant(ctx context.Context) error {
	if m.masters == nil { // the file may have been edited since the interrupted run
		if err := m.checkMasters(ctx); err != nil {
			return err
		}
	}
	if err := m.startBeside(ctx); err != nil {
		return err
	}
	st, err := m.status(ctx)
	if endsAsPair := err == nil && len(st.Nodes) == 2 && !m.KeepVRRP; endsAsPair {
		err = m.ChooseTiebreak(ctx) // once keepalived has no backup or has ended, a power loss needs it
	}
	if err != nil {
		return err
	}
	if err := m.amend(ctx, killable); err != nil {
		return err
	}
	lasting, err := m.awaitScripts(ctx)
	if err != nil {
		return err
	}
	masters, err := m.mastered(ctx)
	if err != nil {
		return err
	}
	if err := m.checkPreemption(ctx, masters); err != nil {
		return err
	}
	if len(masters) > 0 {
		if err := m.await(ctx, "this node may serve what keepalived serves", func() error { return m.lead(ctx, masters) }); err != nil {
			return err
		}
	}
	m.step("ending %s without its scripts; its addresses stay", m.old.Unit)
	if ctx.Err() != nil {
		return errInterrupted
	}
	return m.kill(masters, lasting)
}

// startBeside starts a passive daemon, and returns when it is a full member.
func (m *Migration) startBeside(ctx context.Context) error {
	m.step("starting raftvip beside %s", m.old.Unit)
	// After a reboot, a daemon waits for keepalived to stop. A passive one may stay.
	if !exists(m.successionPath()) {
		if err := m.systemctl(ctx, "stop", ownUnit); err != nil {
			return err
		}
	}
	if err := m.instruct(keepalived.Succession{}); err != nil {
		return err
	}
	if err := m.systemctl(ctx, "start", ownUnit); err != nil {
		return err
	}
	return m.awaitStatus(ctx, "this node is a full member, and its checks have run", caughtUp, checked)
}

// mastered returns the instances of which keepalived is the master.
func (m *Migration) mastered(ctx context.Context) ([]string, error) {
	names, err := m.advertised(ctx, slices.DeleteFunc(slices.Clone(m.file.Instances), showsByAddress))
	here, _, unknown := m.locate()
	for _, in := range here {
		names = append(names, in.Name)
	}
	return names, errors.Join(err, unknown, ctx.Err())
}

// showsByAddress reports whether locate can find the master of an instance.
func showsByAddress(in *config.Instance) bool {
	return slices.ContainsFunc(in.Addresses, func(a config.Address) bool { return a.Dev != "lo" })
}

// advertised returns those instances for which this machine sends advertisements.
func (m *Migration) advertised(ctx context.Context, instances []*config.Instance) ([]string, error) {
	if len(instances) == 0 {
		return nil, nil
	}
	m.step("listening whether %s is the master of %s", m.old.Unit, instances[0].Name)
	ctx, stop := context.WithTimeout(ctx, twoAdverts(instances))
	defer stop()
	return m.Host.Advertised(ctx, instances)
}

// twoAdverts is the time in which each of the instances is advertised twice.
func twoAdverts(instances []*config.Instance) (longest time.Duration) {
	for _, in := range instances {
		longest = max(longest, 2*in.AdvertInt)
	}
	return longest
}

func (m *Migration) undrain(ctx context.Context) error {
	st, err := m.status(ctx)
	if err != nil || !self(st).Drained {
		return err
	}
	return m.Call(ctx, api.PathDrain, api.DrainRequest{Node: st.Node.Name}, new(api.Done))
}

// lead asks for the groups of some instances, and fails until this node has their leases. That moves no address,
// because their owner is only a VRRP backup.
func (m *Migration) lead(ctx context.Context, instances []string) error {
	permit := func() error { return m.instruct(keepalived.Succession{LeadUntil: boottime.Now() + leadFor}) }
	if err := errors.Join(permit(), m.undrain(ctx)); err != nil {
		return err
	}
	st, err := m.status(ctx)
	if err != nil {
		return err
	}
	missing := slices.Clone(instances)
	for _, g := range st.Groups {
		inGroup := func(name string) bool { return hasInstance(g, name) }
		switch {
		case !slices.ContainsFunc(instances, inGroup):
		case g.Owner == st.Node.Name && g.LeaseRemaining > 0:
			missing = slices.DeleteFunc(missing, inGroup)
		default:
			request := api.TransferRequest{Group: g.Name, Node: st.Node.Name, Reason: "raftvip migrate, which left the addresses in place", Preemptible: true}
			if err := errors.Join(permit(), m.Call(ctx, api.PathTransfer, request, new(api.TransferResult))); err != nil {
				return err
			}
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("this node does not own %s yet", missing[0])
	}
	return nil
}

func hasInstance(g api.Group, name string) bool {
	return slices.Contains(g.Addressless, name) || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Instance == name })
}

// kill tells the daemon what keepalived leaves, and ends keepalived. lasting is the result of awaitScripts.
func (m *Migration) kill(masters []string, lasting []int) error {
	pids := m.oldPIDs()
	scripts, err := m.Host.Scripts(pids)
	here, _, unknown := m.locate()
	if err := errors.Join(err, unknown); err != nil {
		return err
	}
	changed := func(in *config.Instance) bool {
		return showsByAddress(in) && slices.Contains(here, in) != slices.Contains(masters, in.Name)
	}
	if len(pids) == 0 || slices.ContainsFunc(m.file.Instances, changed) {
		return errors.New("keepalived has changed its state meanwhile")
	}
	legacy := &keepalived.Legacy{PIDs: pids, Masters: masters, Hooks: append(runningHooks(m.file, masters, scripts, lasting), m.cleaningReaders()...)}
	if err := m.instruct(keepalived.Succession{LeadUntil: boottime.Now() + leadFor, Legacy: legacy}); err != nil {
		return err
	}
	if err := m.Host.Kill(pids); err != nil {
		return err
	}
	for _, h := range legacy.Hooks {
		m.tell(notice{loss: fmt.Sprintf("%s: a hook still ran (process %d), and ends with keepalived; raftvip runs it again when its children have ended too", h.Lines[0], h.PID)})
	}
	return m.removePIDFiles(pids)
}

// removePIDFiles removes the PID files that name one of some processes. A script would signal a stranger by a stale
// one, and a starting keepalived would take it for a rival.
func (m *Migration) removePIDFiles(pids []int) (err error) {
	for _, path := range []string{m.old.PIDFile, defaultPIDFile, "/run/vrrp.pid"} {
		text, _ := os.ReadFile(m.Host.Path(path)) // most are missing
		if pid, _ := strconv.Atoi(strings.TrimSpace(string(text))); slices.Contains(pids, pid) {
			err = errors.Join(err, ignoreMissing(os.Remove(m.Host.Path(path))))
		}
	}
	return err
}

// backOut removes a passive daemon. keepalived runs, and notices nothing.
func (m *Migration) backOut(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	st, err := m.status(ctx)
	if alone := err == nil && len(st.Nodes) == 1 || err != nil && m.Peer == ""; !alone {
		m.step("leaving the cluster")
		if err := m.Call(ctx, api.PathLeave, api.LeaveRequest{Force: true}, new(api.Done)); err != nil {
			m.tell(notice{"the cluster may still list this machine: " + err.Error(), `where raftvip runs, run "raftvip node remove NODE" for this machine`})
		} else if rest := others(st); len(rest) > 0 && m.undoes {
			m.nameNext(rest[0])
		}
	}
	return m.restore(ctx)
}
