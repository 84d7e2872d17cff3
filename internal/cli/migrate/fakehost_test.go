package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

const (
	oldUnit    = "keepalived.service"
	oldProgram = "/sbin/keepalived"
	oldFile    = "/etc/keepalived/keepalived.conf"
	dropInFile = unitDir + "/" + oldUnit + ".d/zz-raftvip-migrate.conf"
	aliasFile  = unitDir + "/" + oldUnit
	identity   = configfile.DefaultDataDir + "/node.json"

	instance      = "vrrp_instance V {\ninterface lo\nvirtual_router_id 7\nvirtual_ipaddress { 192.0.2.10/24 }\n}\n"
	virtualServer = "virtual_server 192.0.2.10 80 {\n}\n"
)

var (
	virtualIP   = netip.MustParsePrefix("192.0.2.10/24")
	errInjected = errors.New("injected fault")
)

type fakeUnit struct{ active, enabled bool }

// A fakeHost is a machine in a temporary directory, with a service manager, a keepalived, and a
// raftvip daemon that answers while its unit is active.
type fakeHost struct {
	t    *testing.T
	root string
	fakePlace
	fakeWire

	old, own, haproxy fakeUnit
	// loaded is keepalived's drop-in as of the last daemon-reload.
	loaded string
	// checkOnly is true while keepalived runs with --check.
	checkOnly bool
	// alter changes the keepalived that is found, if it is not nil.
	alter func(*keepalived.Process)
	// unprivileged are the daemons of other users than root.
	unprivileged []keepalived.Process
	// properties override what "systemctl show" prints.
	properties map[string]string

	// serves is true while the virtual address is here. peerPreempts says whether the other machine
	// takes it when this one joins or hands back.
	serves, peerPreempts bool
	// addresses are those of the machine beside that one.
	addresses []netip.Addr
	cloud     machine.Platform
	nat       []doctor.Problem
	closed    []doctor.Filter
	lan       LAN
	register  error
	// drops is true if keepalived's firewall rule comes with the virtual address.
	drops bool
	// failing names a script that fails, and tried lists those that have run.
	failing string
	tried   []string
	// vrrp is true while the cluster speaks VRRP, and paired while it has the other machine.
	vrrp, paired bool
	// spoil changes each status, if it is not nil.
	spoil func(*api.Status)

	// steps are the requests that change something. The first one that equals failAt fails.
	steps  []string
	failAt string
	// onStep has what happens at a step.
	onStep    map[string]func()
	out, talk strings.Builder
}

// onBackup runs a test in virtual time on a machine whose keepalived is the VRRP backup.
func onBackup(t *testing.T, name, file string, test func(*testing.T, *fakeHost)) {
	root := t.TempDir() // the name of a subtest may have a #, which migrate refuses in a path
	t.Run(name, func(t *testing.T) {
		testutil.Synctest(t, func(t *testing.T) {
			h := &fakeHost{t: t, root: root, old: fakeUnit{true, true}, peerPreempts: true, vrrp: true, properties: map[string]string{}}
			testutil.Must(t, os.MkdirAll(h.Path(unitDir), 0o755))
			h.write(oldFile, file)
			test(t, h)
		})
	})
}

func (h *fakeHost) migration(o Options) *Migration {
	h.steps = nil
	h.out.Reset()
	h.talk.Reset()
	return &Migration{Options: o, Host: h, Out: &h.out, Progress: &h.talk, Call: h.call, Systemctl: h.systemctl, Enrol: h.enrol,
		ChooseTiebreak: func(context.Context) error { return h.step("tiebreak") }}
}

func (h *fakeHost) run(o Options) error  { return h.migration(o).Run(h.t.Context()) }
func (h *fakeHost) undo(o Options) error { return h.migration(o).Undo(h.t.Context()) }

func (h *fakeHost) Path(standard string) string { return filepath.Join(h.root, standard) }

func (h *fakeHost) Keepalived() []keepalived.Process {
	if !h.old.active {
		return nil
	}
	found := []keepalived.Process{{PIDs: []int{76, 77}, Name: "keepalived", Argv: []string{oldProgram, "-n"}, Unit: oldUnit, File: h.Path(oldFile), VRRP: !h.checkOnly, LVS: true}}
	if h.alter != nil {
		h.alter(&found[0])
	}
	return found
}

func (h *fakeHost) UnprivilegedKeepalived() []keepalived.Process { return h.unprivileged }

func (h *fakeHost) Addresses() ([]netip.Addr, error) {
	if h.serves {
		return append(h.addresses, virtualIP.Addr()), nil
	}
	return h.addresses, nil
}

// AddressesOf gives every interface an address of its own.
func (h *fakeHost) AddressesOf(string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("198.18.0.1")}, nil
}

func (h *fakeHost) Platform() machine.Platform { return h.cloud }

func (h *fakeHost) LAN(context.Context, *config.Config, *config.Instance, string) (LAN, error) {
	return h.lan, nil
}

func (h *fakeHost) HearMaster(ctx context.Context, _ []*config.Instance, _ func(netip.Addr) bool) (netip.Addr, error) {
	<-ctx.Done()
	return netip.Addr{}, nil
}

func (h *fakeHost) Answered(context.Context, string, netip.Addr) (bool, error) { return false, nil }

func (h *fakeHost) Drops(context.Context, string, netip.Addr) (bool, error) { return h.drops, nil }

func (h *fakeHost) ReadRegister(context.Context, *config.Config, string) error { return h.register }

func (h *fakeHost) Check(_ context.Context, c *config.Config) (r check.Report, _ error) {
	for _, in := range c.Instances {
		for _, ref := range in.TrackScripts {
			h.tried = append(h.tried, ref.Name)
			if ref.Name == h.failing {
				terms := []check.Term{{Kind: check.KindScript, Name: ref.Name, Known: true}}
				r.Instances = append(r.Instances, check.InstanceReport{Name: in.Name, Faults: []string{ref.Name + " failed"}, Terms: terms})
			}
		}
	}
	return r, nil
}

func (h *fakeHost) step(words ...string) error {
	step := strings.ReplaceAll(strings.TrimSpace(strings.Join(words, " ")), ".service", "")
	h.steps = append(h.steps, step)
	if happen := h.onStep[step]; happen != nil {
		happen()
	}
	if step == h.failAt {
		h.failAt = ""
		return errInjected
	}
	return nil
}

func (h *fakeHost) systemctl(_ context.Context, args ...string) (string, error) {
	verb, u := args[0], &h.old
	switch args[len(args)-1] {
	case ownUnit:
		u = &h.own
	case "haproxy.service":
		u = &h.haproxy
	case guardUnit:
		return "", h.guardVerb(verb)
	}
	if verb == "show" {
		return h.property(u, args[3]), nil
	}
	if err := h.step(args...); err != nil {
		return "", err
	}
	now := slices.Contains(args, "--now")
	if verb == "enable" || verb == "disable" {
		u.enabled = verb == "enable"
	}
	if verb == "stop" || verb == "restart" || verb == "disable" && now {
		u.active = false
	}
	switch {
	case verb == "daemon-reload":
		h.loaded = h.read(dropInFile)
	case verb == "try-reload-or-restart":
		h.oldReads()
	case u.active || verb != "start" && verb != "restart" && !(verb == "enable" && now):
	case u == &h.own:
		u.active, h.passive = true, h.succession() != nil
	case strings.Contains(h.loaded, "AssertPathExists"):
		return "", errors.New("assertion failed")
	default:
		u.active, h.checkOnly = true, strings.Contains(h.loaded, "--check")
		h.oldReads()
	}
	beside := h.passive || exists(h.migrationOf().runtimeDropIn())
	if h.own.active && h.old.active && !h.checkOnly && !beside {
		h.t.Errorf("raftvip and keepalived's VRRP both run after %q", h.steps)
	}
	return "", nil
}

func (h *fakeHost) property(u *fakeUnit, name string) string {
	if v, ok := h.properties[name]; ok {
		return v
	}
	return map[string]string{
		"MainPID":       "77",
		"FragmentPath":  "/usr/lib/systemd/system/" + ownUnit,
		"ActiveState":   map[bool]string{true: "active", false: "inactive"}[u.active],
		"UnitFileState": map[bool]string{true: "enabled", false: "disabled"}[u.enabled],
	}[name]
}

func (h *fakeHost) enrol(_ context.Context, token string, drained bool) error {
	if err := h.step("enrol", token); err != nil {
		return err
	}
	h.write(identity, "{}")
	if token != "" {
		h.paired, h.drained, h.serves = true, drained, h.serves && (drained || !h.peerPreempts)
	}
	return nil
}

func (h *fakeHost) call(_ context.Context, path string, in, out any) error {
	if !h.own.active {
		return errors.New("the daemon is not running")
	}
	if answered, err := h.callInPlace(in); answered {
		return err
	}
	switch in := in.(type) {
	case api.TokenRequest:
		out.(*api.Token).Text = "TOKEN"
		return h.step("token")
	case api.LeaveRequest:
		if in.Force {
			return h.step("leave --force")
		}
		return h.step("leave")
	case api.ReloadRequest:
		err := h.step("stage", string(in.Stage))
		if err == nil {
			h.vrrp = in.Stage.SpeaksVRRP()
			h.serves = h.serves && !(in.Stage == config.StageHandBack && h.peerPreempts)
		}
		return err
	}
	if path == api.PathTokens {
		return nil
	}
	if path != api.PathStatus {
		return fmt.Errorf("unexpected request to %s", path)
	}
	*out.(*api.Status) = h.status()
	return nil
}

func (h *fakeHost) status() (st api.Status) {
	st.Node.ID, st.Node.Name, st.Node.Address = "1", "here", "192.0.2.2:7355"
	st.Cluster.Leader, st.Config.File = "here", configfile.MigratedPath
	st.Nodes = []api.Node{{ID: "1", Name: "here", Role: "voter", Eligible: true}}
	st.Groups = []api.Group{{Name: "main", Owner: "here", Addresses: []api.Address{{Prefix: virtualIP, Instance: "V"}}}}
	if h.paired {
		st.Nodes = append(st.Nodes, api.Node{ID: "2", Name: "there", Role: "voter", Alive: true, Eligible: true})
		st.Groups[0].Owner = "there"
	}
	if h.vrrp {
		st.VRRP = []api.VirtualRouter{{Instance: "V", AdvertInt: 1, Master: new(api.VRRPMaster)}}
		if h.paired {
			st.VRRP[0].Master.Node = "there"
		}
	}
	if h.inPlace && h.serves {
		st.Groups[0].Addresses[0].State = "present"
		for i := range st.VRRP {
			st.VRRP[i].Up, st.VRRP[i].Master = true, nil
		}
	}
	h.describePlace(&st)
	if h.spoil != nil {
		h.spoil(&st)
	}
	return st
}

func (h *fakeHost) write(path, text string) { testutil.Must(h.t, write(h.Path(path), []byte(text))) }

// read returns "" for a missing file.
func (h *fakeHost) read(path string) string {
	text, err := os.ReadFile(h.Path(path))
	testutil.Must(h.t, ignoreMissing(err))
	return string(text)
}

func (h *fakeHost) wantSteps(want ...string) {
	h.t.Helper()
	if !slices.Equal(h.steps, want) {
		h.t.Errorf("steps:\n got %q\nwant %q", h.steps, want)
	}
}

// wantFiles compares all files but keepalived's own. The time in the name of kept data is cut off.
func (h *fakeHost) wantFiles(want ...string) {
	h.t.Helper()
	var got []string
	testutil.Must(h.t, filepath.WalkDir(h.root, func(path string, d fs.DirEntry, err error) error {
		path, _, _ = strings.Cut(strings.TrimPrefix(path, h.root), "-2000")
		if err == nil && !d.IsDir() && path != oldFile {
			got = append(got, path)
		}
		return err
	}))
	slices.Sort(want)
	if !slices.Equal(got, want) {
		h.t.Errorf("files:\n got %q\nwant %q", got, want)
	}
}

// keptData is where wantFiles finds the data directory after an undo.
const keptData = configfile.DefaultDataDir + ".undone"

func (h *fakeHost) wantKeepalived() {
	h.t.Helper()
	if h.old != (fakeUnit{true, true}) || h.checkOnly || h.own != (fakeUnit{}) {
		h.t.Errorf("keepalived is %+v (--check: %v) and raftvip %+v after %q; want keepalived alone", h.old, h.checkOnly, h.own, h.steps)
	}
}

func (h *fakeHost) wantRaftvip() {
	h.t.Helper()
	if h.own != (fakeUnit{true, true}) || h.old != (fakeUnit{}) {
		h.t.Errorf("keepalived is %+v and raftvip %+v after %q; want raftvip alone", h.old, h.own, h.steps)
	}
}

// wantText checks that a text has each part.
func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

// wantError checks that an error and its hint have each part.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error; want %q", parts)
	}
	wantText(t, err.Error()+"\nhint: "+api.HintOf(err), parts...)
}
