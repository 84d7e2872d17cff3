package redial

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestSlowAttemptIsHedgedByASecondOne(t *testing.T) {
	type attempt func(context.Context) (string, error)
	reset, refused := errors.New("reset"), errors.New("refused")
	after := func(d time.Duration, value string, err error) attempt {
		return func(ctx context.Context) (string, error) {
			select {
			case <-time.After(d):
				return value, err
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}
	}
	for name, tt := range map[string]struct {
		old, fresh attempt
		want       string
		err        error
		took       time.Duration
	}{
		"alive":            {after(5, "old", nil), nil, "old", nil, 5},
		"reset":            {after(1, "", reset), after(7, "fresh", nil), "fresh", nil, 8},
		"silent":           {after(time.Hour, "old", nil), after(7, "fresh", nil), "fresh", nil, 27},
		"slow and refused": {after(50, "old", nil), after(1, "", refused), "old", nil, 50},
		"gone":             {after(1, "", reset), after(1, "", refused), "", refused, 2},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			began := time.Now()
			if got, err := Hedge(t.Context(), 20, tt.old, tt.fresh); got != tt.want || err != tt.err || time.Since(began) != tt.took {
				t.Errorf("%s: got %q, %v after %v", name, got, err, time.Since(began))
			}
		})
	}
}

func TestReconnectionBacksOff(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 42*time.Second)
		defer cancel()
		began := time.Now()
		var at []float64
		Keep(ctx, func(context.Context) error {
			if at = append(at, time.Since(began).Seconds()); len(at) <= 2 {
				return errors.New("refused")
			}
			return nil
		})
		if want := []float64{0, 10, 30, 35, 40}; !slices.Equal(at, want) {
			t.Errorf("checks at %v s, want %v", at, want)
		}
	})
}
