package statuspage

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestHealthReadyAndOwnerEndpoints(t *testing.T) {
	st := api.Status{Cluster: api.Cluster{Leader: "lb1"}, Groups: []api.Group{
		{Name: "web", State: "owner", LeaseRemaining: 0.1, Term: 3}, {Name: "old", State: "owner", Why: "its lease has ended"}, {Name: "db", State: "standby", Why: "lb2 owns"},
	}}
	var hung error
	h := Handler(Source{
		Status: func() api.Status { return st }, History: func() []api.Move { return []api.Move{{To: "lb1"}} }, Alive: func() error { return hung },
		Changed: func() <-chan struct{} { return nil }, Metrics: http.NotFoundHandler(),
	})
	ask := func(method, path string, code int, want string) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		if w.Code != code || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s %s: %d %q, want %d with %q", method, path, w.Code, w.Body, code, want)
		}
	}
	ask("GET", "/", 200, "<title>raftvip</title>")
	ask("GET", "/page.js", 200, "EventSource")
	ask("GET", "/v1/status", 200, `"leader":"lb1"`)
	ask("GET", "/v1/history", 200, `"to":"lb1"`)
	ask("GET", "/owner/web", 200, "owner in term 3")
	ask("GET", "/owner/old", 503, "its lease has ended")
	ask("GET", "/owner/db", 503, "lb2 owns")
	ask("GET", "/owner/none", 404, `no group "none"`)
	ask("GET", "/readyz", 200, "lb1 leads")
	ask("GET", "/healthz", 200, "ok")
	ask("POST", "/v1/status", 405, "")
	ask("GET", "/etc/passwd", 404, "")
	hung, st.Cluster.Leader = errors.New("the loop hangs"), ""
	ask("GET", "/healthz", 503, "the loop hangs")
	ask("GET", "/readyz", 503, "no leader")
}

// A watcher gets the status at once, and again when something has changed.
func TestEvents(t *testing.T) {
	changes := make(chan chan struct{}, 10)
	owner := "lb1"
	server := httptest.NewServer(Handler(Source{
		Status: func() api.Status { return api.Status{Groups: []api.Group{{Name: "web", Owner: owner}}} }, History: func() []api.Move { return nil },
		Changed: func() <-chan struct{} { c := make(chan struct{}); changes <- c; return c }, Metrics: http.NotFoundHandler(),
		Outages: new(Outages),
	}))
	defer server.Close()
	resp, err := http.Get(server.URL + "/events")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	next := func() (s Snapshot) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(data), &s); err != nil {
					t.Fatal(err)
				}
				return s
			}
		}
		t.Fatal("the stream has ended: ", lines.Err())
		return s
	}
	if s := next(); s.Status.Groups[0].Owner != "lb1" || s.Now.IsZero() {
		t.Errorf("%+v", s)
	}
	close(<-changes)
	next()
}

// An owner is reported once, however often the status is read, and again in a new term.
func TestOwnerEvents(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		steps := []api.Group{
			{Owner: "a", Term: 1}, {Owner: "a", Term: 1, Why: "other words"}, {Unknown: true, Term: 2}, {Unknown: true, Term: 3},
			{Owner: "b", Term: 4}, {Owner: "b", Term: 5},
		}
		w := httptest.NewRecorder()
		Handler(Source{Changed: func() <-chan struct{} { return nil }, Metrics: http.NotFoundHandler(), Status: func() api.Status {
			st := api.Status{Groups: steps[:1]}
			if steps = steps[1:]; len(steps) == 0 {
				cancel()
			}
			return st
		}}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", api.PathEvents, nil))
		got := ""
		for _, m := range regexp.MustCompile(`event: owner\ndata: .*"owner":"(\w*)".*"term":(\d)`).FindAllStringSubmatch(w.Body.String(), -1) {
			got += m[1] + m[2] + " "
		}
		if got != "a1 2 b4 b5 " {
			t.Errorf("events %q in\n%s", got, w.Body)
		}
	})
}
