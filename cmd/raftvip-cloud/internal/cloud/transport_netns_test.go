package cloud

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A request that was given up while the machine was cut off does not arrive when it is back.
func TestCancelledRequestIsNotSentLater(t *testing.T) {
	netlab.Require(t, netlab.Netns)
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	node, far := lab.Node(0), lab.Client(0)
	var listener net.Listener
	if err := far.Do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(far.Addr4(netlab.Front).String(), "8080"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var arrived []string
	server := http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		arrived = append(arrived, r.URL.Path)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	defer serving.Wait()
	defer server.Close()

	transport := newTransport()
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (c net.Conn, err error) {
		err = node.Do(func() error {
			c, err = dial(ctx, network, address)
			return err
		})
		return c, err
	}
	post := func(ctx context.Context, path string) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+listener.Addr().String()+path, strings.NewReader("x"))
		if err != nil {
			return err
		}
		answer, err := transport.RoundTrip(r)
		if err == nil {
			answer.Body.Close()
		}
		return err
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(post(t.Context(), "/before"))
	must(lab.Isolate(node))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { cancel() }})
	if post(ctx, "/meanwhile") == nil {
		t.Fatal("a machine that is cut off had an answer")
	}
	must(lab.Heal())
	must(post(t.Context(), "/after"))
	time.Sleep(time.Second) // the kernel repeats after 200 ms what it still has to send
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(arrived, []string{"/before", "/after"}) {
		t.Errorf("there arrived %v", arrived)
	}
}
