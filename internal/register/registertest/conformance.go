// Package registertest checks that a store behaves as a register, and runs drivers for tests.
package registertest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
)

// Start returns a client that runs until the test ends.
func Start(t testing.TB, location string, local register.Local) *register.Client {
	t.Helper()
	l, err := register.Parse(location)
	if err != nil {
		t.Fatal(err)
	}
	c := register.New(l, local, nil)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- c.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return c
}

// WantValue fails the test unless the cell has the value. "" means that the cell must be absent.
func WantValue(t testing.TB, c *register.Client, cell, want string) {
	t.Helper()
	if got, found, err := c.Read(t.Context(), cell); err != nil || got != want || found != (want != "") {
		t.Fatalf("Read(%s) = %q, %t, %v; want %q", cell, got, found, err, want)
	}
}

// WantCreate fails the test unless a create has the given result.
func WantCreate(t testing.TB, c *register.Client, cell, value string, want bool) {
	t.Helper()
	if got, err := c.Create(t.Context(), cell, value); err != nil || got != want {
		t.Fatalf("Create(%s, %q) = %t, %v; want %t", cell, value, got, err, want)
	}
}

// WantError fails the test unless both a read and a create fail with the text. It returns the errors.
func WantError(t testing.TB, c *register.Client, text string) string {
	t.Helper()
	_, _, read := c.Read(t.Context(), "refused")
	_, create := c.Create(t.Context(), "refused", "value")
	for _, err := range []error{read, create} {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Fatalf("got error %v, want one with %q", err, text)
		}
	}
	return fmt.Sprint(read, create)
}

// Conformance tests two nodes' clients of one empty register, which race for a number of cells.
func Conformance(t *testing.T, a, b *register.Client, races int) {
	t.Run("the first value stays", func(t *testing.T) {
		const cell = "cluster/1/7/0"
		WantValue(t, b, cell, "")
		WantCreate(t, a, cell, "lb1", true)
		WantValue(t, b, cell, "lb1") // although b has just seen it absent
		WantValue(t, b, "cluster/1/7/1", "")
		WantCreate(t, a, "cluster/1/7/1", "lb1", true)
		WantValue(t, b, "cluster/1/7/1", "lb1")
		WantCreate(t, b, cell, "lb2", false)
		WantCreate(t, a, cell, "lb1", false)
		WantValue(t, a, cell, "lb1")
	})
	t.Run("names and values stay text", func(t *testing.T) {
		for cell, value := range map[string]string{
			"cluster/1/7":            "a prefix of another cell",
			"-x/.y/_":                ` -n 'a' "b" \n \ $(c) %s :d; é `,
			strings.Repeat("n", 240): strings.Repeat("v", 255),
		} {
			WantCreate(t, a, cell, value, true)
			WantValue(t, b, cell, value)
		}
	})
	t.Run("a race has one winner", func(t *testing.T) {
		for i := range races {
			race(t, fmt.Sprint("race/", i), a, b, a, b)
		}
	})
}

func race(t *testing.T, cell string, clients ...*register.Client) {
	winners, seen := make(chan string, len(clients)), make(chan string, len(clients))
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			value := fmt.Sprint("node ", i)
			if created, err := c.Create(t.Context(), cell, value); err != nil {
				t.Error(err)
			} else if created {
				winners <- value
			}
		})
		all.Go(func() {
			if value, found, err := c.Read(t.Context(), cell); err != nil {
				t.Error(err)
			} else if found {
				seen <- value
			}
		})
	}
	all.Wait()
	if len(winners) != 1 {
		t.Fatalf("%s has %d winners", cell, len(winners))
	}
	winner := <-winners
	close(seen)
	for value := range seen {
		if value != winner {
			t.Errorf("a reader of %s saw %q, but %q won", cell, value, winner)
		}
	}
	WantValue(t, clients[0], cell, winner)
	WantValue(t, clients[1], cell, winner)
}
