package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/sys/sched"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A real client has a machine of its own. This one shares the processors, so it gets a real-time priority above that of
// all measured programs. It is a process of its own, because a Go thread with that priority would wait for those without.
const (
	clientPriority = 2
	// envClient makes this program the client. Its value is a clientOrder.
	envClient = "RAFTVIP_BENCH_CLIENT"
)

type clientOrder struct {
	To    netip.Addr
	Every time.Duration
}

// requestDuring is e2e.RequestDuring with a client of real-time priority.
func requestDuring(from *netlab.Host, to netip.Addr, every time.Duration, f func() error) (got e2e.Requests, _ error) {
	self, selfErr := os.Executable()
	order, orderErr := json.Marshal(clientOrder{to, every})
	if err := errors.Join(selfErr, orderErr); err != nil {
		return got, err
	}
	stdin, stop, err := os.Pipe()
	if err != nil {
		return got, err
	}
	defer stop.Close()
	results, stdout, err := os.Pipe()
	if err != nil {
		return got, errors.Join(err, stdin.Close())
	}
	defer results.Close()
	env := []string{envClient + "=" + string(order), "GOMAXPROCS=1"}
	client, err := from.Start(netlab.Cmd{Name: "client", Args: []string{self}, Env: env, Stdin: stdin, Stdout: stdout})
	if err := errors.Join(err, stdin.Close(), stdout.Close()); err != nil {
		return got, fmt.Errorf("start the client: %w", err)
	}
	if _, err := results.Read(make([]byte, 1)); err != nil {
		return got, fmt.Errorf("start the client: %w: %s", err, client.Output())
	}
	err = errors.Join(f(), stop.Close(), json.NewDecoder(results).Decode(&got))
	_, exitErr := client.Wait(10 * time.Second)
	return got, errors.Join(err, exitErr)
}

// runIfClient does not return in a process that requestDuring has started.
func runIfClient() {
	order := os.Getenv(envClient)
	if order == "" {
		return
	}
	if err := runClient(order); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runClient writes an empty line when its requests have begun, and their result when its input has ended.
func runClient(text string) error {
	var order clientOrder
	// A blocking read would keep Go's only processor from the requests.
	if err := errors.Join(json.Unmarshal([]byte(text), &order), syscall.SetNonblock(0, true), sched.Apply(sched.Settings{RealTime: clientPriority})); err != nil {
		return err
	}
	got, err := e2e.RequestFromHere(order.To, order.Every, func() error {
		fmt.Println()
		_, err := io.ReadAll(os.NewFile(0, "input"))
		return err
	})
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(got))
}
