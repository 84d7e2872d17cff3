package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func haproxyRecipe() recipe {
	return recipe{
		page: "docs/recipes/haproxy.md", service: "haproxy", client: newWebClient, keepalived: webKeepalived,
		events: withHiddenFaults, short: "restart|power|hang",
	}
}

func TestRecipeHAProxy(t *testing.T) { runRecipe(t, haproxyRecipe()) }

func webKeepalived(s *site, machine int) string { return usualKeepalived(s, machine, "") }

// A download takes 3 s. Debian's nginx waits for 5 s when it stops, so it completes under keepalived.
const (
	downloadChunks = 30
	downloadChunk  = 16 << 10
	downloadPause  = 100 * time.Millisecond
)

// A webClient makes requests and downloads through a proxy on the virtual address.
type webClient struct{ transport *http.Transport }

func newWebClient(s *site) appClient {
	startWebBackend(s.t, s.lab.Client(1))
	return webClientOf(s)
}

func webClientOf(s *site) webClient {
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return dialFromHost(s.lab.Client(0), network, address)
	}
	return webClient{&http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// dialFromHost gives up before the kernel repeats a SYN, so that a lost SYN counts as an outage.
func dialFromHost(h *netlab.Host, network, address string) (conn net.Conn, err error) {
	err = h.Do(func() (err error) {
		conn, err = net.DialTimeout(network, address, 900*time.Millisecond)
		return err
	})
	return conn, err
}

// startWebBackend serves a short page and a slow download on port 8080.
func startWebBackend(t *testing.T, on *netlab.Host) {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "backend") })
	mux.HandleFunc("/download", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(downloadChunks*downloadChunk))
		for range downloadChunks {
			if _, err := w.Write(make([]byte, downloadChunk)); err != nil {
				return // the client reports it
			}
			time.Sleep(downloadPause)
		}
	})
	serveBackend(t, on, mux)
}

// serveBackend serves port 8080 until the test ends.
func serveBackend(t *testing.T, on *netlab.Host, mux http.Handler) {
	var listener net.Listener
	must(t, on.Do(func() (err error) {
		listener, err = net.Listen("tcp", ":8080")
		return err
	}))
	server, ended := &http.Server{Handler: mux}, make(chan error)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() {
		must(t, server.Close())
		<-ended
	})
}

// fetch returns errCut if the response began and did not complete.
func (c webClient) fetch(path string, timeout time.Duration) error {
	response, err := (&http.Client{Transport: c.transport, Timeout: timeout}).Get("http://" + documentedVIP.String() + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return fmt.Errorf("%w at %s: %w", errCut, time.Now().UTC().Format(time.RFC3339Nano), err)
	}
	return nil
}

func (c webClient) request() error { return c.fetch("/", time.Second) }

// hold begins a download each second. One that cannot begin is an outage, which request measures.
func (c webClient) hold() func() error {
	var mu sync.Mutex
	var cut []error
	complete := 0
	stop := repeatUntil(time.Second, func() {
		err := c.fetch("/download", 8*time.Second)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			complete++
		} else if errors.Is(err, errCut) {
			cut = append(cut, err)
		}
	})
	time.Sleep(500 * time.Millisecond)
	return func() error {
		stop()
		switch {
		case len(cut) > 0:
			return fmt.Errorf("%d of %d downloads failed: %w", len(cut), len(cut)+complete, cut[0])
		case complete == 0:
			return errors.New("no download began")
		}
		return nil
	}
}
