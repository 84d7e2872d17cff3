package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// batch is how many sequences share a process. A range that starts at a multiple of it replays exactly.
const batch = 100

// vrrpOptions select sequences of internal/lab/differential.
type vrrpOptions struct {
	on, shrink              bool
	from, to, every, longer int
	sequence                string
	// record and compare are directories of recordings, or "".
	record, compare string
}

func (o vrrpOptions) records() bool { return o.record != "" || o.compare != "" }

func (o vrrpOptions) check() error {
	switch {
	case o.record != "" && o.compare != "":
		return errors.New("-record does not work with -compare")
	case o.records() && (!o.on || o.sequence != ""):
		return errors.New("-record and -compare need -vrrp, and do not work with -sequence")
	}
	return nil
}

// compareWithVRRP runs the sequences in batches, and prints those that fail.
func compareWithVRRP(ctx context.Context, o vrrpOptions, verbose bool) error {
	program, err := build(ctx, "./internal/lab/differential", "differential.test")
	if err != nil {
		return err
	}
	play := func(ctx context.Context, args ...string) ([]byte, error) {
		cmd, cancel := simulation(ctx, 20*time.Minute, program, append([]string{"-test.run=^TestRange$", fmt.Sprint("-shrink=", o.shrink)}, args...)...)
		defer cancel()
		if verbose {
			cmd.Env = append(cmd.Env, "RAFTVIP_TEST_LOG=1")
		}
		out, err := cmd.CombinedOutput()
		return bytes.TrimSuffix(out, []byte("PASS\n")), err
	}
	show := func(out []byte, err error) error {
		os.Stdout.Write(out)
		return err
	}
	if o.sequence != "" {
		return show(play(ctx, "-sequence", o.sequence))
	}
	cmd, cancel := simulation(ctx, time.Minute, program, "-test.run=^TestCount$")
	defer cancel()
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("count the sequences: %w", err)
	}
	short, err := strconv.Atoi(strings.TrimSuffix(string(out), "\nPASS\n"))
	if err != nil {
		return fmt.Errorf("count the sequences: %w", err)
	}
	if o.to == 0 {
		if err := show(play(ctx, "-test.run=^Test(FormerFindings|EachExceptionIsNeeded)$")); err != nil {
			return fmt.Errorf("former findings: %w", err)
		}
		o.to = short + o.longer
	}
	var batches, failed []int
	for from := o.from; from < o.to; from += batch * max(o.every, 1) {
		batches = append(batches, from)
	}
	end := func(from int) int { return min(from+batch, o.to) }
	playBatch := func(ctx context.Context, from int) ([]byte, error) {
		return play(ctx, fmt.Sprint("-from=", from), fmt.Sprint("-to=", end(from)), fmt.Sprint("-record=", o.records()))
	}
	played, needed := 0, needs{}
	defer needed.print()
	for from, got := range inParallel(ctx, batches, playBatch) {
		recorded, rest := takeRecording(got.out)
		fmt.Printf("%s", needed.take(rest))
		to := end(from)
		if ctx.Err() != nil {
			return fmt.Errorf("%w; go on with -from %d", context.Cause(ctx), from)
		}
		name := fmt.Sprintf("%d-%d.txt", from, to)
		if o.record != "" {
			err = recorded.save(o.record, name)
		} else if o.compare != "" {
			err = recorded.compare(o.compare, name)
		}
		if err != nil {
			return fmt.Errorf("sequences %d to %d: %w", from, to, err)
		}
		if played += to - from; got.err != nil {
			failed = append(failed, from)
		}
		fmt.Printf("sequences %d to %d of %d: %d batches have failed so far\n", from, to, o.to, len(failed))
	}
	if o.compare != "" {
		fmt.Printf("%d sequences have the owners and frames of the recording\n", played)
	}
	if len(failed) > 0 {
		return fmt.Errorf("the batches from %v have failed; replay one with: go run ./internal/lab/cmd/sim -vrrp -v -from %d -to %d", failed, failed[0], failed[0]+batch)
	}
	fmt.Printf("%d sequences have no finding; the first %d numbers are those of one and two events\n", played, short)
	return nil
}
