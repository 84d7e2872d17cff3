// Command sim runs whole daemons through random faults in virtual time, on the simulated machines of
// internal/testutil/daemontest. The simulation itself is this package's test with the tag sim.
// With -vrrp it runs internal/lab/differential instead, and with -group the simulation of cluster/group.
//
// It is compiled with a deterministic Go runtime, so a seed replays exactly; the first seed runs
// twice to prove that. Run sim in the root of the repository with an installed Go. A toolchain that
// go has downloaded is in the module cache, whose files a build cannot replace.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/overlay"
)

type options struct {
	seed, seeds, faults  int
	also                 []int
	only                 string
	pair, group, verbose bool
	routed               bool
	vrrp                 vrrpOptions
}

func main() {
	var o options
	flag.IntVar(&o.seed, "seed", 0, "the first seed (default: a random one)")
	flag.IntVar(&o.seeds, "seeds", 1, "how many seeds; even ones have four nodes and a witness, odd ones in turn three nodes, and two and a witness")
	flag.Func("also", "run this `seed` after the others; may be repeated", func(text string) error {
		seed, err := strconv.Atoi(text)
		o.also = append(o.also, seed)
		return err
	})
	flag.IntVar(&o.faults, "faults", 100, "how many faults for each seed")
	flag.StringVar(&o.only, "only", "", "do only the faults whose name contains this text, one at a time")
	flag.BoolVar(&o.pair, "pair", false, "simulate two nodes instead; the seeds start in turn with the tie-breakers register, lan and owner")
	flag.BoolVar(&o.routed, "routed", false, "with -pair: use the tie-breaker routed, and a hook that asks a provider")
	flag.BoolVar(&o.group, "group", false, "simulate only Raft and the lease: with one group, with many groups, and with short logs")
	flag.BoolVar(&o.verbose, "v", false, "print the faults, who answers, and the nodes' logs")
	flag.BoolVar(&o.vrrp.on, "vrrp", false, "compare a pair with two VRRP routers, in all sequences of one and two events and in longer ones")
	flag.IntVar(&o.vrrp.longer, "longer", 6800, "with -vrrp: how many longer sequences")
	flag.IntVar(&o.vrrp.from, "from", 0, "with -vrrp: the number of the first sequence")
	flag.IntVar(&o.vrrp.to, "to", 0, "with -vrrp: the number after the last sequence (default: all)")
	flag.IntVar(&o.vrrp.every, "every", 1, "with -vrrp: run only one of so many batches")
	flag.BoolVar(&o.vrrp.shrink, "shrink", true, "with -vrrp: shrink the sequences that fail")
	flag.StringVar(&o.vrrp.sequence, "sequence", "", `with -vrrp: one sequence, such as "one LAN: n2 loses power; the gateway fails"`)
	flag.StringVar(&o.vrrp.record, "record", "", "with -vrrp: save the owners and frames of each batch in this directory")
	flag.StringVar(&o.vrrp.compare, "compare", "", "with -vrrp: fail if the owners or frames differ from those that -record has saved in this directory")
	flag.Parse()
	if o.seed == 0 {
		o.seed = int(rand.Uint32())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// restartInPlace names the round of that fault.
const restartInPlace = "restart in place"

func run(ctx context.Context, o options) error {
	if o.pair && o.only != "" && o.only != restartInPlace {
		return fmt.Errorf("with -pair, -only takes only %q", restartInPlace)
	}
	if o.routed && !o.pair {
		return errors.New("-routed needs -pair")
	}
	if o.group && (o.pair || o.only != "") {
		return errors.New("-group does not work with -pair or -only")
	}
	if err := o.vrrp.check(); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "building the simulation ...")
	if o.vrrp.on {
		return compareWithVRRP(ctx, o.vrrp, o.verbose)
	}
	pkg, mode := "./internal/lab/cmd/sim", fmt.Sprintf("-pair=%t -routed=%t -only=%q", o.pair, o.routed, o.only)
	if o.group {
		pkg, mode = "./cluster/group", "-group"
	}
	program, err := build(ctx, pkg, filepath.Base(pkg)+".test")
	if err != nil {
		return err
	}
	var seeds, failed []int
	for i := range o.seeds {
		seeds = append(seeds, o.seed+i)
	}
	seeds = append(seeds, o.also...)
	play := func(ctx context.Context, seed int) ([]byte, error) { return simulate(ctx, program, seed, o) }
	needed := needs{}
	if !o.group {
		defer needed.print()
	}
	for seed, got := range inParallel(ctx, seeds, play) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		fmt.Printf("%s", needed.take(got.out))
		if got.err != nil {
			failed = append(failed, seed)
		} else if seed == o.seed {
			if again, _ := play(ctx, seed); !bytes.Equal(got.out, again) {
				return fmt.Errorf("seed %d is not deterministic; its second run says:\n%s", seed, again)
			}
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("seeds %v have failed; replay one with: go run ./internal/lab/cmd/sim -v %s -faults %d -seed %d", failed, mode, o.faults, failed[0])
	}
	return nil
}

// build compiles the tests of a package into bin, and returns the program's path.
func build(ctx context.Context, pkg, name string) (string, error) {
	goroot, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	if strings.Contains(string(goroot), "golang.org/toolchain@") {
		return "", errors.New("the simulation patches Go's runtime, which Go refuses for a toolchain that it has downloaded\n" +
			"hint: install the toolchain that go.mod names, or set GOTOOLCHAIN=local if yours is Go 1.26")
	}
	dir, err := os.MkdirTemp("", "raftvip-sim-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	setting, err := overlay.Write(dir, patches(strings.TrimSpace(string(goroot)))...)
	if err != nil {
		return "", err
	}
	program := filepath.Join("bin", name)
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-trimpath", "-ldflags", "-w", "-tags", "sim", "-o", program, pkg)
	cmd.Env = append(os.Environ(), setting, "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build: %w: %s", err, out)
	}
	return program, nil
}

// simulate runs a seed in a process of its own, as what libraries cache would differ in a second run.
func simulate(ctx context.Context, program string, seed int, o options) ([]byte, error) {
	args := []string{"-test.run=^TestNodes$", fmt.Sprint("-pair=", o.pair), fmt.Sprint("-routed=", o.routed), fmt.Sprint("-trace=", o.verbose), "-only=" + o.only}
	if o.group {
		args = []string{"-test.run=^TestSeed$"}
	}
	args = append(args, fmt.Sprint("-seed=", seed), fmt.Sprint("-faults=", o.faults))
	cmd, cancel := simulation(ctx, time.Minute+time.Duration(o.faults)*3*time.Second, program, args...)
	defer cancel()
	if o.group && o.verbose {
		cmd.Env = append(cmd.Env, "RAFTVIP_TEST_LOG=1")
	}
	out, err := cmd.CombinedOutput()
	return bytes.TrimSuffix(out, []byte("PASS\n")), err
}

// simulation returns a run of a simulation.
func simulation(ctx context.Context, within time.Duration, program string, args ...string) (*exec.Cmd, context.CancelFunc) {
	// A goroutine that never blocks stops virtual time. SIGQUIT shows which one it is.
	ctx, cancel := context.WithTimeout(ctx, within)
	cmd := exec.CommandContext(ctx, program, args...)
	// The collector would preempt goroutines, so the test calls it when all are blocked. The
	// nodes' disks are in memory, and post-quantum key exchange only costs time.
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off", "TMPDIR=/dev/shm", "TZ=UTC", "GODEBUG=tlsmlkem=0,adaptivestackstart=0,gcshrinkstackoff=1"}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	return cmd, cancel
}
