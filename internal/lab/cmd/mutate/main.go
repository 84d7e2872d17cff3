// Command mutate shows that the checkers can fail. It plants one fault in a copy of the source, and
// demands that the checker reports it. The arguments choose checkers; the default is all. Run it as
// root in the root of the repository. With -compile it only checks that the faults compile, which
// needs no root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/internal/lab/overlay"
)

var compileOnly = flag.Bool("compile", false, "compile each fault, and run no checker")

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, checkers []string) error {
	for _, name := range checkers {
		if !slices.ContainsFunc(mutations, func(m mutation) bool { return m.checker == name }) {
			return fmt.Errorf("no checker %q: see internal/lab/cmd/mutate/mutations.go", name)
		}
	}
	// Guests and simulations have a time of their own, and run side by side, as do checkers that
	// only wait in vain. The others go by the real clock, and have the machine to themselves.
	var guests, simulations, waiting, others []mutation
	for _, m := range mutations {
		switch {
		case len(checkers) > 0 && !slices.Contains(checkers, m.checker):
		case *compileOnly:
			others = append(others, m)
		case strings.HasPrefix(m.command, inGuest):
			guests = append(guests, m)
		case strings.HasPrefix(m.command, inSimulation):
			simulations = append(simulations, m)
		case strings.HasPrefix(m.finding, inVain):
			waiting = append(waiting, m)
		default:
			others = append(others, m)
		}
	}
	beside := make(chan error, 2)
	go func() { beside <- tryAll(ctx, guests) }()
	go func() { beside <- tryAll(ctx, waiting) }()
	return errors.Join(tryAll(ctx, simulations), <-beside, <-beside, tryAll(ctx, others))
}

func tryAll(ctx context.Context, all []mutation) error {
	var errs []error
	for _, m := range all {
		fmt.Printf("%s, without the rule that %s ...\n", m.checker, m.rule)
		if finding, err := m.try(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.checker, err))
		} else if !*compileOnly {
			fmt.Printf("\t%s caught it: %s\n", m.checker, finding)
		}
	}
	return errors.Join(errs...)
}

// compile type-checks the mutated package with its tests. The analyzer is only there because vet
// demands one, and the others would object to some faults.
func (m mutation) compile(ctx context.Context, setting string) error {
	cmd := exec.CommandContext(ctx, "go", "vet", "-atomic", "-tags", "sim", "./"+path.Dir(m.file))
	cmd.Env = append(os.Environ(), setting)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("the fault does not compile: %w\n%s", err, out)
	}
	return nil
}

// try returns what the checker says of the mutated product.
func (m mutation) try(ctx context.Context) (finding string, err error) {
	dir, err := os.MkdirTemp("", "raftvip-mutate-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	setting, err := overlay.Write(dir, overlay.Patch{File: m.file, Old: m.old, New: m.new})
	if err != nil {
		return "", err
	}
	if *compileOnly {
		return "", m.compile(ctx, setting)
	}
	plain, quoted, hasQuotes := strings.Cut(m.command, "'")
	words := strings.Fields(plain)
	if hasQuotes {
		words = append(words, strings.TrimSuffix(quoted, "'"))
	}
	first := slices.IndexFunc(words, func(w string) bool { return !strings.Contains(w, "=") })
	cmd := exec.CommandContext(ctx, "go", words[first:]...)
	cmd.Env = slices.Concat(os.Environ(), words[:first], []string{setting, "RAFTVIP_NETNS=1", "RAFTVIP_BINARY="})
	out, err := cmd.CombinedOutput()
	// A failure alone may be one of the build, or of something else.
	if found := regexp.MustCompile(m.finding).Find(out); err != nil && found != nil {
		return string(found), nil
	}
	return "", fmt.Errorf("go %s does not fail with %q:\n%s", m.command, m.finding, out)
}
