package main

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
)

func TestParallelJobsAreReportedInOrder(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	lastEnded := make(chan struct{})
	var got []int
	for job, o := range inParallel(t.Context(), []int{7, 8, 9}, func(_ context.Context, job int) ([]byte, error) {
		switch job {
		case 7:
			<-lastEnded
		case 9:
			close(lastEnded)
		}
		return []byte{byte(job)}, nil
	}) {
		got = append(got, job, int(o.out[0]))
	}
	if want := []int{7, 7, 8, 8, 9, 9}; !slices.Equal(got, want) {
		t.Errorf("got jobs and outputs %v, want %v", got, want)
	}
}

func TestNoParallelJobOutlivesTheLoop(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	var running atomic.Int32
	secondBegan := make(chan struct{})
	for range inParallel(t.Context(), []int{0, 1, 2, 3}, func(ctx context.Context, job int) ([]byte, error) {
		running.Add(1)
		defer running.Add(-1)
		if job == 0 {
			<-secondBegan
			return nil, nil
		}
		if job == 1 {
			close(secondBegan)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}) {
		break
	}
	if n := running.Load(); n != 0 {
		t.Errorf("%d jobs still run", n)
	}
}
