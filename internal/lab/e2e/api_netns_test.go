package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestSocketRolesLimitWhatUsersMayDo: the socket's group may look and move, others may look if the file says so, and
// neither gets anything that leads to root.
func TestSocketRolesLimitWhatUsersMayDo(t *testing.T) {
	const group = 4711
	c := newObserved(t, setup{}, fmt.Sprintf("socket_group %d\n@lb2 socket_read_all", group))
	lb1, lb2 := c.Nodes[0], c.Nodes[1]
	for _, dir := range []string{c.Lab.Dir(), lb1.Dir, lb2.Dir} {
		must(t, os.Chmod(dir, 0o711))
	}
	stranger, member := &syscall.Credential{Uid: 5000, Gid: 5000}, &syscall.Credential{Uid: 5001, Gid: 5001}
	for i := range uint32(40) { // more than the daemon asks the kernel for at first
		member.Groups = append(member.Groups, group-i)
	}
	may := func(who *syscall.Credential, n *Node, commands ...string) {
		t.Helper()
		for _, command := range commands {
			if r := get[Result](t)(n.run(t.Context(), who, strings.Fields(command)...)); r.Stdout == "" || strings.Contains(r.Stderr, "error:") {
				t.Errorf("user %d: %s: %v", who.Uid, command, r)
			}
		}
	}
	mayNot := func(who *syscall.Credential, n *Node, commands ...string) {
		t.Helper()
		for _, command := range commands {
			r := get[Result](t)(n.run(t.Context(), who, strings.Fields(command)...))
			refused(t, fmt.Sprintf("user %d: %s", who.Uid, command), r, 1, []string{"permission denied", "run as root"})
		}
	}
	if info := get[os.FileInfo](t)(os.Stat(lb1.Socket)); info.Mode().Perm() != 0o660 || info.Sys().(*syscall.Stat_t).Gid != group {
		t.Errorf("the socket is %v, %+v", info.Mode(), info.Sys())
	}
	mayNot(stranger, lb1, "status")
	may(stranger, lb2, "status", "history", "vip list")
	mayNot(stranger, lb2, "transfer", "drain", "drill", "token list")
	refused(t, "doctor", get[Result](t)(lb2.run(t.Context(), stranger, "doctor")), 2, []string{"permission denied"})
	mayNot(member, lb1, "reload", "token create", "backup --with-secret -", "vip add 10.99.0.7/24@eth0", "node remove lb3", "leave")

	// Errors quote the file, so the daemon must read none for another user.
	private := get[string](t)(lb1.WriteFile("private", "only-for-root\n"))
	if r := get[Result](t)(lb1.run(t.Context(), member, "check-config", private)); strings.Contains(r.String(), "only-for-root") {
		t.Errorf("a member of the group has read root's file: %v", r)
	}
	// Hooks run as root and are given the reason of a move.
	curl := []string{"setpriv", "--reuid=5001", fmt.Sprint("--regid=", group), "--clear-groups", "curl", "-qsi", "--noproxy", "*", "--unix-socket", lb1.Socket}
	if out := exec1(t, lb1.Host, append(curl, "-d", `{"reason":"$(id)"}`, "http://x"+api.PathTransfer)...); !strings.Contains(out, "403 Forbidden") {
		t.Errorf("a member of the group may give a reason: %s", out)
	}
	if out := exec1(t, lb1.Host, append(curl, "http://x/metrics")...); !strings.Contains(out, "raftvip_group_owner") {
		t.Errorf("no metrics on the control socket: %s", out)
	}

	// A reader who opens connections without end is dropped, and root is still served.
	crowd := get[*netlab.Proc](t)(lb2.Host.Start(netlab.Cmd{User: stranger.Uid, Args: []string{
		"curl", "-qsS", "--noproxy", "*", "--unix-socket", lb2.Socket, "-Z", "--parallel-immediate", "--parallel-max", "200", "http://x" + api.PathLease + "?[1-200]",
	}}))
	netlab.MustWait(t, time.Minute, "a connection too many", func() error {
		if !strings.Contains(crowd.Output(), "curl: (5") { // 52, 55 or 56: closed by the peer
			return errors.New(crowd.Tail(200))
		}
		return nil
	})
	status(t, lb2)
	may(member, lb2, "status")
	must(t, crowd.Kill())

	may(member, lb1, "status", "drain lb3", "undrain lb3", "transfer lb2")
	owner(t, c, lb2)
}

// conforms checks an answer against docs/openapi.json.
func conforms(t *testing.T, method, path, media, answer string) {
	t.Helper()
	text := string(get[[]byte](t)(os.ReadFile(filepath.Join("..", "..", "..", "docs", "openapi.json"))))
	compiler := jsonschema.NewCompiler()
	must(t, compiler.AddResource("openapi.json", withNull(get[any](t)(jsonschema.UnmarshalJSON(strings.NewReader(text))))))
	escape := strings.NewReplacer("/", "~1").Replace
	schema := get[*jsonschema.Schema](t)(compiler.Compile(fmt.Sprintf("openapi.json#/paths/%s/%s/responses/200/content/%s/schema", escape(path), method, escape(media))))
	if err := schema.Validate(get[any](t)(jsonschema.UnmarshalJSON(strings.NewReader(answer)))); err != nil {
		t.Errorf("%s %s: %v", method, path, err)
	}
}

// withNull turns "nullable" of OpenAPI 3.0 into what JSON Schema has for it.
func withNull(v any) any {
	if object, ok := v.(map[string]any); ok {
		if object["nullable"] == true {
			object["type"] = []any{object["type"], "null"}
		}
		for _, child := range object {
			withNull(child)
		}
	}
	return v
}

// TestAPIMatchesTheOpenAPIDocument: a running cluster answers as the OpenAPI file says, and the listener changes nothing.
func TestAPIMatchesTheOpenAPIDocument(t *testing.T) {
	c := newObserved(t, setup{}, "")
	lb1, lb2, lb3, client := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Lab.Client(0)
	for path, in := range map[string]any{
		api.PathStatus: nil, api.PathHistory: nil, api.PathVIPs: nil, api.PathTokens: nil, api.PathReload: nil, api.PathBackup: nil,
		api.PathDoctor: nil, api.PathAnnounceCheck: nil, api.PathAnnouncePlan: nil, api.PathCheck: api.CheckRequest{File: lb1.Config},
		api.PathToken: api.TokenRequest{TTL: time.Hour, Uses: 1}, api.PathDrain: api.DrainRequest{Node: "lb3"},
		api.PathConnections: api.ConnectionsRequest{Node: "lb2"},
	} {
		var answer json.RawMessage
		must(t, api.NewClient(lb1.Socket).Call(t.Context(), path, in, &answer))
		conforms(t, "post", path, "application/json", string(answer))
		resp := get[*http.Response](t)(httpFrom(client).Post("http://"+listenerOf(lb1)+path, "application/json", strings.NewReader("{}")))
		resp.Body.Close()
		if resp.StatusCode != http.StatusMethodNotAllowed {
			t.Errorf("POST %s on the listener: %s", path, resp.Status)
		}
	}
	for _, path := range []string{api.PathStatus, api.PathHistory} {
		conforms(t, "get", path, "application/json", get[string](t)(httpGet(client, listenerOf(lb2)+path, http.StatusOK)))
	}

	resp := get[*http.Response](t)(httpFrom(client).Get("http://" + listenerOf(lb3) + api.PathEvents))
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	told := func(owner *Node) (e api.OwnerEvent) {
		t.Helper()
		for e.Owner != owner.Name {
			if !lines.Scan() {
				t.Fatalf("no event names %s: %v", owner.Name, lines.Err())
			}
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				conforms(t, "get", api.PathEvents, "text/event-stream", data)
				must(t, json.Unmarshal([]byte(data), &e))
			}
		}
		return e
	}
	before := told(lb1)
	conforms(t, "post", api.PathTransfer, "application/json", transferWhenEligible(t, lb2, "--json").Stdout)
	if after := told(lb2); after.Term <= before.Term {
		t.Errorf("%+v follows %+v", after, before)
	}
	for url, status := range map[string]int{
		listenerOf(lb2) + "/owner/default": 200, listenerOf(lb1) + "/owner/default": 503,
		listenerOf(lb1) + "/healthz": 200, listenerOf(lb1) + "/readyz": 200, listenerOf(lb1) + api.PathGoroutines: 404,
	} {
		netlab.MustWait(t, 20*time.Second, url, func() error {
			_, err := httpGet(client, url, status)
			return err
		})
	}
}
