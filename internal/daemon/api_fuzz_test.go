package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// envInside is the ID of the process that has a network namespace of its own.
const envInside = "RAFTVIP_NETNS_INSIDE"

func inside() bool { return os.Getenv(envInside) == strconv.Itoa(os.Getpid()) }

// TestMain gives this process a network namespace with RAFTVIP_NETNS=1, and so each worker of the
// fuzzer: requests name addresses, which the daemon dials and puts on interfaces.
func TestMain(m *testing.M) {
	if os.Getenv("RAFTVIP_NETNS") == "1" && !inside() {
		runtime.LockOSThread() // exec keeps the namespace of its thread
		err := syscall.Unshare(syscall.CLONE_NEWNET)
		if err == nil {
			if err = os.Setenv(envInside, strconv.Itoa(os.Getpid())); err == nil {
				err = syscall.Exec("/proc/self/exe", os.Args, os.Environ())
			}
		}
		fmt.Fprintln(os.Stderr, "start in a network namespace:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

const nodeID = "lb1-0123abcd"

// requests are the paths whose bodies say something, each with one that its handler gets far with.
// Missing are check-config, whose body names any file of the machine, and secret-rotate, whose
// body is one flag and which takes seconds.
var requests = []struct {
	member     bool // of the node port, not of the control socket
	path, body string
}{
	{false, api.PathVIPAdd, `{"prefix":"192.0.2.11/24","instance":"V","dev":"eth0","exact":true,"force":true}`},
	{false, api.PathVIPDel, `{"prefix":"192.0.2.10/24","instance":"V","force":true}`},
	{false, api.PathConfig, `{"configuration":{"heartbeat":300000000,"instances":[{"name":"V","group":"g","addresses":[{"prefix":"2001:db8::9/64","dev":"eth0"}]}]},"force":true,"seen":""}`},
	{false, api.PathTransfer, `{"group":"default","node":"lb1","preemptible":true}`},
	{false, api.PathDrain, `{"node":"lb1","drained":true,"group":"default","force":true}`},
	{false, api.PathRemove, `{"node":"lb1","force":true}`},
	{false, api.PathPromote, `{"node":"lb1"}`},
	{false, api.PathToken, `{"ttl":60000000000,"uses":1}`},
	{false, api.PathRevoke, `{"id":"abcdef"}`},
	{false, api.PathLoss, `{"at":"2026-01-01T00:00:00Z","for":1000000000,"missing":["lb1"]}`},
	{false, api.PathReload, `{"force":true}`},
	{false, api.PathLeave, `{"force":true}`},
	{false, api.PathRecover, `{"survivors":["lb1"]}`},
	{false, api.PathBackup, `{"secret":true}`},
	{false, api.PathPeers, `{"addresses":["192.0.2.2:7355"]}`},
	{false, api.PathDrill, `{"group":"default"}`},
	{true, api.PathOwner, `{"group":"default"}`},
	{true, api.PathNote, `{"group":"default","to":"lb1","note":"late"}`},
	{true, api.PathTransfer, `{"group":"default","node":"lb2","reason":"why"}`},
	{true, api.PathObserve, `{"address":"192.0.2.10","for":1000000,"routed":true}`},
	{true, api.PathDoctorPayload, `{"padding":"xx"}`},
	{true, api.PathDoctorDial, `{"to":["` + nodeID + `"]}`},
	{true, api.PathDoctorProbe, `{"session":"0123456789abcdef","nodes":["` + nodeID + `"]}`},
	{false, api.PathConnections, `{"node":"lb1","group":"default"}`},
	{true, api.PathConnections + "/limit", `{"group":"default","limit":1000000000}`},
	{true, api.PathConnections + "/offer", `{"group":"default","move":1,"macs":{"192.0.2.10":[2,0,0,0,0,1]},"probes":["192.0.2.10"]}`},
	{true, api.PathConnections + "/report", `{"group":"default","move":1,"draining":["192.0.2.10"],"reset":{"192.0.2.10":"AFAEAMAAAgI="}}`},
	{true, api.PathConnections + "/share", `{"groups":{"default":{"192.0.2.10":"AFAEAMAAAgI="}}}`},
}

// FuzzAPI sends bodies to the handlers of a running daemon. Each is answered, what is refused
// changes nothing (P6), and with what is accepted the daemon stops and starts again.
func FuzzAPI(f *testing.F) {
	if !inside() {
		f.Skip("needs root and RAFTVIP_NETNS=1")
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader("link set lo up\nlink add eth0 type veth peer name far0\nlink set far0 up\nlink set eth0 up\naddress add 192.0.2.1/24 dev eth0\n")
	if out, err := ip.CombinedOutput(); err != nil {
		f.Fatalf("ip: %v: %s", err, out)
	}
	for i, r := range requests {
		f.Add(uint8(i), []byte(r.body))
	}
	dir := filepath.Join(f.TempDir(), "node")
	var d *running // founded anew after each change, so that an input fails by itself
	f.Cleanup(func() {
		if d != nil {
			d.stop(f)
		}
		if out, err := exec.Command("ip", "link", "delete", "eth0").CombinedOutput(); err != nil {
			f.Errorf("ip: %v: %s", err, out)
		}
	})
	f.Fuzz(func(t *testing.T, which uint8, body []byte) {
		if d == nil {
			found(t, dir)
			d = start(t, dir)
		}
		r := requests[int(which)%len(requests)]
		handler := d.socket
		if r.member {
			handler = d.members
		}
		before := d.decided(t)
		refusal, inTime := post(t, handler, r.path, body)
		after := d.decided(t)
		if refusal != nil && inTime && after != before {
			t.Errorf("%s refuses %q (%s) and changes\n%s to\n%s", r.path, body, refusal.Message, before, after)
		}
		if failure, _ := post(t, d.socket, api.PathVIPs, []byte("{}")); failure != nil {
			t.Errorf("after %s %q: %v", r.path, body, failure)
		}
		if string(body) == r.body && refusal != nil && refusal.Code == state.CodeBadRequest {
			t.Errorf("the seed of %s is out of date: %v", r.path, refusal)
		}
		// These write the history or a file, which the daemon also does by itself.
		wrote := refusal == nil && slices.Contains([]string{api.PathLoss, api.PathNote, api.PathPeers}, r.path)
		if after == before && !wrote && inTime && d.ctx.Err() == nil {
			return
		}
		changed := d
		d = nil
		changed.stop(t)
		start(t, dir).stop(t)
	})
}

// post returns the refusal in a handler's answer, and whether that came before the caller left.
func post(t *testing.T, h http.Handler, path string, body []byte) (refusal *state.Refusal, inTime bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
	defer cancel()
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body)))
	if !json.Valid(answer.Body.Bytes()) {
		t.Fatalf("%s answers %q with %d %q", path, body, answer.Code, answer.Body)
	}
	if answer.Code != http.StatusOK {
		if err := json.Unmarshal(answer.Body.Bytes(), &refusal); err != nil || refusal.Message == "" {
			t.Fatalf("%s refuses %q without a reason: %s", path, body, answer.Body)
		}
	}
	return refusal, ctx.Err() == nil
}

// found makes dir that of a cluster of one node, as raftvip init does.
func found(t *testing.T, dir string) {
	t.Helper()
	testutil.Must(t, os.RemoveAll(dir))
	testutil.Must(t, os.Mkdir(dir, 0o700))
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(`raft {
    listen 192.0.2.1:7355
    heartbeat_timeout 100ms
    guard nft
    guard_pin_dir `+dir+`/pins
}
vrrp_instance V {
    interface eth0
    virtual_ipaddress {
        192.0.2.10/24
    }
}
`), 0o600))
	data, err := store.OpenDataDir(filepath.Join(dir, "data"))
	testutil.Must(t, err)
	defer data.Close()
	secret := pki.NewSecret()
	id := store.Identity{ClusterID: secret.ClusterID(), NodeID: nodeID, Name: "lb1", Origin: store.OriginInit}
	testutil.Must(t, data.Create(id, secret, store.Cache{}, &store.InitialState{}))
}

type running struct {
	*Daemon
	members http.Handler
	ctx     context.Context // ends with the daemon
	cancel  context.CancelFunc
	done    chan error
}

// start returns when the daemon leads, with all of its log applied.
func start(t *testing.T, dir string) *running {
	t.Helper()
	d, err := New(configfile.Settings{
		ConfigPath: filepath.Join(dir, "conf"), DataDir: filepath.Join(dir, "data"), Socket: filepath.Join(dir, "socket"),
	}, Linux(testutil.Logger(t, "lb1")))
	testutil.Must(t, err)
	r := &running{Daemon: d, members: d.member.Peers, done: make(chan error, 1)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	ready := make(chan struct{})
	go func() {
		r.done <- d.Run(r.ctx, func() { close(ready) })
		r.cancel()
	}()
	select {
	case <-ready:
	case err := <-r.done:
		t.Fatalf("the daemon ends at its start: %v", err)
	}
	for end := time.Now().Add(30 * time.Second); !d.node.State().Founded() || !d.node.Group(state.DefaultGroup).UpToDate(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			r.stop(t)
			t.Fatal("the only node does not lead")
		}
	}
	return r
}

func (r *running) stop(t testing.TB) {
	t.Helper()
	r.cancel()
	testutil.Must(t, <-r.done)
}

// decided is the part of the state that only requests change.
func (r *running) decided(t *testing.T) string {
	t.Helper()
	s := r.node.State()
	text, err := json.Marshal([]any{s.Instances, s.Nodes, s.Tokens, s.GroupDrains, s.Heartbeat.Configured})
	testutil.Must(t, err)
	return string(text)
}
