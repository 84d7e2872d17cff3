// Command vmtest runs the kernel-dependent tests in QEMU on Debian's kernels, and compares the
// results with the tables in internal/lab/testdata/kernels. Run it in the root of the repository.
// The exit code is 1 if a test fails or a table differs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A kernel is the newest cloud kernel of a Debian release.
type kernel struct {
	name, release, arch string
	// suites are run on it unless others are asked for.
	suites string
}

const usualSuites = "guard,vip,route,promises,daemon"

var kernels = []kernel{
	{"5.10", "bullseye", "amd64", usualSuites + ",devices,clock"},
	{"6.1", "bookworm", "amd64", usualSuites + ",nfs,ipvs,ipvs-sync,migration"},
	{"6.12", "trixie", "amd64", usualSuites + ",devices,clock"},
	{"6.12-backports", "bookworm-backports", "amd64", "guard,promises"},
	{"newest", "sid", "amd64", usualSuites},
	{"6.12-arm64", "trixie", "arm64", "guard"},
}

// A suite is the tests of a package that match a pattern of go test -run.
type suite struct {
	name, pkg, run string
	needs          needs
}

// needs says what a suite's tests start.
type needs int

const (
	nothing needs = iota
	daemons
	machines // with systemd and raftvip's package
)

var suites = []suite{
	{"guard", "vip/guard", ".", nothing},
	{"vip", "vip", "^TestNetns|OnKernel$", nothing},
	{"route", "vip/route", "^Test", nothing},
	{"promises", "internal/lab/trial", "^TestPromisesHoldWithEveryGuard$", daemons},
	{"devices", "internal/lab/trial", "^TestFrozenOwnerIsSilentOnEveryDeviceKind$", daemons},
	{"clock", "internal/lab/trial", "^TestClockStepsDoNotDisturbOwnership$", daemons},
	{"netem", "internal/lab/trial", "^TestNetemMeasuresABadNetwork$", daemons},
	{"daemon", "internal/lab/e2e", "^(TestCleanupRemovesOnlyADeadDaemonsAddresses|TestSIGTERMHandsOverAndCleansUp|TestKilledOwnerIsReplaced)$", daemons},
	{"nfs", "cmd/raftvip-register", "^TestRegisterOnNFS$", nothing},
	{"ipvs", "internal/lab/e2e", "^TestRecipeIPVS", machines},
	{"ipvs-sync", "internal/cli/migrate", "^TestHintKeepsTheSyncDaemonOfIPVS$", nothing},
	{"migration", "internal/lab/e2e", "^TestMigrationInPlace", machines},
}

type options struct {
	kernels, suites, run string
	dir                  string
	timeout              time.Duration
	update               bool
}

func main() {
	var o options
	flag.StringVar(&o.kernels, "kernels", "", "`NAMES` of kernels, separated by commas (default: all)")
	flag.StringVar(&o.suites, "suites", "", "`NAMES` of suites, separated by commas (default: those of each kernel)")
	flag.StringVar(&o.run, "run", "", "only the tests that match `REGEXP`, as in go test")
	flag.StringVar(&o.dir, "dir", "bin/vm", "`DIRECTORY` for downloads and logs; remove it to get newer kernels")
	flag.DurationVar(&o.timeout, "timeout", time.Hour, "how long one guest may run")
	flag.BoolVar(&o.update, "update", false, "write the results of suites without a failure to the tables and to docs/safety.md")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if o.update && o.run != "" {
		return errors.New("-update needs whole suites, and -run leaves tests out")
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return err
	}
	chosen, err := choose(kernels, o.kernels, func(k kernel) string { return k.name })
	if err != nil {
		return fmt.Errorf("-kernels: %w", err)
	}
	var errs []error
	for _, k := range chosen {
		if err := try(ctx, o, k); err != nil {
			errs = append(errs, fmt.Errorf("kernel %s: %w", k.name, err))
		}
	}
	if o.update {
		errs = append(errs, updatePage("."))
	}
	return errors.Join(errs...)
}

// try runs the suites on one kernel, and compares or updates its table.
func try(ctx context.Context, o options, k kernel) error {
	if o.suites != "" {
		k.suites = o.suites
	}
	chosen, err := choose(suites, k.suites, func(s suite) string { return s.name })
	if err != nil {
		return fmt.Errorf("-suites: %w", err)
	}
	commit, err := command(ctx, "", "git", "rev-parse", "--short", "HEAD")
	if err != nil {
		return err
	}
	log, err := boot(ctx, o, k, chosen)
	if err != nil {
		return err
	}
	expected, err := readTable(".", k)
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range chosen {
		got, err := parse(log, s.name)
		fmt.Printf("%-28s %-9s %d passed, %d skipped\n", got.Kernel, s.name, len(got.Passed), len(got.Skipped))
		if err == nil && o.update {
			got.Commit, got.Date = commit, time.Now().UTC().Format(time.DateOnly)
			expected[s.name] = got
			err = expected.write(".", k)
		} else if err == nil {
			err = got.differs(expected[s.name], o.run == "")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
		}
	}
	return errors.Join(errs...)
}

// choose returns the items that a list with commas names; all for an empty one.
func choose[T any](all []T, list string, nameOf func(T) string) ([]T, error) {
	if list == "" {
		return all, nil
	}
	var names []string
	for _, item := range all {
		names = append(names, nameOf(item))
	}
	var chosen []T
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("%q is none of %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
