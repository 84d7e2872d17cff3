package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/internal/trust"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

func unprintable(r rune) bool { return !unicode.IsPrint(r) }

// FuzzJoin: what is accepted of a newcomer can be dialled, and shown on a terminal.
func FuzzJoin(f *testing.F) {
	f.Add([]byte(`{"node_id":"lb2-0123abcd","name":"lb2","address":"[fe80::1%eth0]:7355","token_id":"0123456789","proof":"00","level":6}`))
	f.Add([]byte(`{"node_id":"lb2-0123abcd","name":"lb2","address":"[fe80::1%\u001b]:7355"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		req := JoinRequest{Clock: time.Now()}
		if json.Unmarshal(body, &req) != nil || checkJoin(req) != nil {
			return
		}
		shown := req.NodeID + req.Name + req.Address
		if _, _, err := net.SplitHostPort(req.Address); err != nil || len(shown) > 1024 || strings.ContainsFunc(shown, unprintable) {
			t.Errorf("accepted: %#v", req)
		}
	})
}

// FuzzReport: a report that the leader accepts can be passed on to the others.
func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"node_id":"lb2-0123abcd","address":"lb2:7355","clock":"2026-01-01T00:00:00+01:00","min_heartbeat":1,"state_hash":"00","hint":{"a":[1]}}`))
	f.Add([]byte(`{"node_id":"lb2-0123abcd","address":"lb2:7355","clock":"2026-01-01T00:00:00+24:00"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var r Report
		if json.Unmarshal(body, &r) != nil || reports.Check(r) != nil {
			return
		}
		passedOn, err := json.Marshal(r)
		if err == nil {
			err = json.Unmarshal(passedOn, &r)
		}
		if err != nil || strings.ContainsFunc(r.Address, unprintable) {
			t.Errorf("%#v: %v", r, err)
		}
	})
}

// FuzzMember sends a body to each path of a running leader, as a member that does not lead. What
// only a leader may say is refused, and the leader keeps its term and its lease. Joins and notes
// on holders may change the cluster by right: see FuzzJoin and identity.FuzzLearn.
func FuzzMember(f *testing.F) {
	const sender, address = "lb2-0123abcd", "127.0.0.1:7"
	leader, _ := startFirst(f, new(pki.Token))
	join := state.JoinCommand{Node: state.NodeRecord{ID: sender, Name: "lb2", Address: address}, Trusted: true, Level: state.FeatureLevel}
	testutil.Eventually(f, "a leader with a lease, and a member", func() bool {
		return leader.sink.until.Load() > 0 && leader.Apply(f.Context(), state.Command{Join: &join}) == nil
	})
	term, handler := leader.group.Position().Term, leader.apiHandler()

	release := fmt.Sprintf(`{"group":"default","term":%d,"seq":9,"from":%q,"to":%[2]q,"reason":"x"}`, term, sender)
	f.Add([]byte(release))
	f.Add([]byte("[" + release + "]"))
	f.Add([]byte(`{"node_id":"lb2-0123abcd","address":"127.0.0.1:7","applied":99,"hint":{}}`))
	f.Add([]byte(`{"node_id":"lb1-0123abcd","founder":"127.0.0.1:7","epoch":{"number":1}}`))
	f.Add([]byte(`{"secret":"` + pki.NewSecret().Text() + `"}`))
	ofLeaders := []string{pathPrepare, pathRelease, pathRenewal, pathFree, pathYield, trust.Path}
	f.Fuzz(func(t *testing.T, body []byte) {
		var says greeting
		if json.NewDecoder(bytes.NewReader(body)).Decode(&says); says.Address != address && state.CheckAddress(says.Address) == nil {
			return // the leader would dial a stranger
		}
		ctx := context.WithValue(t.Context(), port.PeerIDKey{}, sender)
		for _, path := range append([]string{pathHello, reports.Path, reports.PathPush, pathReleases}, ofLeaders...) {
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body)))
			if !json.Valid(answer.Body.Bytes()) || answer.Code == http.StatusOK && slices.Contains(ofLeaders, path) {
				t.Errorf("%s: answered %d %s", path, answer.Code, answer.Body)
			}
			if now := leader.group.Position().Term; now != term || leader.sink.until.Load() == 0 {
				t.Fatalf("%s: the lease of term %d is lost; the term is %d", path, term, now)
			}
		}
	})
}
