package tiebreak

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// A fixedStore gives the same answers for every cell.
type fixedStore struct {
	created bool
	value   string
	readErr error
}

func (fixedStore) Run(context.Context) error { return nil }

func (s fixedStore) Create(context.Context, string, string) (bool, error) { return s.created, nil }

func (s fixedStore) Read(context.Context, string) (string, bool, error) {
	return s.value, true, s.readErr
}

func TestRace(t *testing.T) {
	torn := errors.New("torn value")
	for _, c := range []struct {
		name    string
		store   fixedStore
		peerWon bool
		want    string
	}{
		{"the caller wins", fixedStore{true, raceCaller, nil}, false, "<nil>"},
		{"the peer wins", fixedStore{false, racePeer, nil}, true, "<nil>"},
		{"both win", fixedStore{true, racePeer, nil}, true, "let both nodes create"},
		{"both win and tear the value", fixedStore{true, "", torn}, true, "let both nodes create"},
		{"the loser's value stays", fixedStore{true, racePeer, nil}, false, "does not hold what its winner wrote"},
		{"the cell is unreadable", fixedStore{true, "", torn}, false, "torn value"},
	} {
		peer := func(context.Context, raceRequest) (raceResult, error) { return raceResult{c.peerWon}, nil }
		if err := race(t.Context(), c.store, "marker", peer); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
}
