package main

import (
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestMain(m *testing.M) {
	runIfClient()
	os.Exit(m.Run())
}

func TestClientProcessReportsItsSlowestRequest(t *testing.T) {
	netlab.Require(t, netlab.Netns)
	const delay = 50 * time.Millisecond
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	var listener net.Listener
	if err := lab.Node(0).Do(func() (err error) { listener, err = net.Listen("tcp", ":80"); return err }); err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	first := sync.OnceFunc(func() { time.Sleep(delay); close(served) })
	var server sync.WaitGroup
	server.Go(func() {
		_ = http.Serve(listener, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { first() }))
	})
	defer server.Wait()
	defer listener.Close()
	got, err := requestDuring(lab.Client(0), lab.Node(0).Addr4(netlab.Front), requestEvery, func() error { <-served; return nil })
	if err != nil || got.Succeeded == 0 || got.Slowest < delay {
		t.Errorf("%+v, %v", got, err)
	}
}
