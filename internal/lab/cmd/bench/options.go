package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/sys/sched"
)

// sectionNames are what a run consists of, in this order.
var sectionNames = []string{
	"gaps", pairSection, "moves", "connections", "service", restartSection, reactionSection, pacemakerSection, "cloud", routedSection, migrationSection, daemonSection,
	routineSection, "elections", "loss", "link", "addresses", "load", "idle", siteSection, commandsSection, "groups", "scale", "growth", "size", tablesSection, interfacesSection,
}

// defaultHeartbeat is that of a cluster whose configuration does not say.
const defaultHeartbeat = 300 * time.Millisecond

// options is one run as it was asked for.
type options struct {
	sections       []string
	n              int
	pairN          int // 0: n
	keepalivedN    int // 0: see trialsOf
	elections      int
	interfaces     int
	tablesPercent  int
	heartbeats     []time.Duration
	loadHeartbeats []time.Duration
	adverts        []trial.Keepalived
	busyFor        time.Duration
	idleFor        time.Duration
	lossFor        time.Duration
	linkFor        time.Duration
	older          string // a program to compare with, or ""
	headline       bool
	manual         bool
	publish        string // a report to write into the manual, or ""
	threshold      time.Duration
	env            []string // of raftvip, KEY=VALUE
	out            string
	commit         string
	args           []string
}

// quick is what -quick changes of what is not given.
var quick = map[string]string{
	"n": "2", "elections": "4", "heartbeats": "300ms,50ms", "load-heartbeats": "300ms,50ms",
	"adverts": "v3/100ms", "busy": "5s", "idle": "5s", "loss": "3s", "link": "3s", "interfaces": "120", "tables": "10",
}

// headline is the same for -headline.
var headline = map[string]string{"sections": "moves,loss,link,idle,groups", "n": "10", "adverts": "v3/100ms"}

// manual is the same for -manual.
var manual = map[string]string{"adverts": "v3/100ms", "idle": "20s", "loss": "10s"}

// setDefaults sets the flags that have not been set yet.
func setDefaults(f *flag.FlagSet, values map[string]string) (err error) {
	values = maps.Clone(values)
	f.Visit(func(f *flag.Flag) { delete(values, f.Name) })
	for name, value := range values {
		err = errors.Join(err, f.Set(name, value))
	}
	return err
}

// parseOptions reads the command line.
func parseOptions(args []string, out io.Writer) (options, error) {
	o := options{args: args}
	var sections, heartbeats, loadHeartbeats, adverts, env string
	var short bool
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(out)
	f.StringVar(&sections, "sections", strings.Join(sectionNames, ","), "what to measure, separated by commas")
	f.IntVar(&o.n, "n", 20, "trials of each")
	f.IntVar(&o.pairN, "pair-n", 0, "trials of each in the section pair, except those beside keepalived; 0: as -n")
	f.IntVar(&o.keepalivedN, "keepalived-n", 0, "trials of each with keepalived; 0: half of -n, or a quarter where it takes a second or more to notice a failure")
	f.IntVar(&o.elections, "elections", 200, "how many elections there must be; failures of the section gaps count")
	f.IntVar(&o.interfaces, "interfaces", 1000, "bridge ports in the section interfaces; the stop has 0.3 and 3 times as many interfaces")
	f.IntVar(&o.tablesPercent, "tables", 100, "size of the large tables in the section tables, in `PERCENT`")
	f.StringVar(&heartbeats, "heartbeats", "1s,300ms,200ms,100ms,50ms,30ms", "heartbeat `TIMEOUTS` of raftvip for gaps after failures")
	f.StringVar(&loadHeartbeats, "load-heartbeats", "1s,500ms,300ms,200ms,100ms,50ms,30ms", "heartbeat `TIMEOUTS` for false failovers")
	f.StringVar(&adverts, "adverts", "v2/1s,v3/100ms,v3/10ms", "VRRP versions and advert `INTERVALS` of keepalived; may be empty")
	f.StringVar(&env, "env", sched.EnvRealTime+"=1", "environment of raftvip, `KEY=VALUE`, separated by commas")
	f.DurationVar(&o.busyFor, "busy", time.Minute, "how long false failovers are counted")
	f.DurationVar(&o.idleFor, "idle", 10*time.Second, "over how long idle processor time is measured")
	f.DurationVar(&o.lossFor, "loss", 20*time.Second, "how long each rate of packet loss lasts; 0 leaves only the power losses")
	f.DurationVar(&o.linkFor, "link", 25*time.Second, "how long the owner's link is full")
	f.StringVar(&o.older, "older", "", "also measure this `PROGRAM`, an older raftvip, in gaps, moves, loss, link, idle, groups, service, restart, reaction, tables and interfaces")
	f.BoolVar(&o.headline, "headline", false, "only loss, a full link, the moves of a restart, 1 and 64 groups, and three idle nodes")
	f.BoolVar(&o.manual, "manual", false, "measure what the manual quotes, in place of -sections")
	f.StringVar(&o.publish, "publish", "", "measure nothing; write this JSON `REPORT` of -manual, or of the sections "+strings.Join(publishedAlone, ", ")+", into README.md and docs/performance.md")
	f.DurationVar(&o.threshold, "stall", 10*time.Millisecond, "how long the machine may stand still in a clean trial; 5ms at least")
	f.StringVar(&o.out, "out", "bin/bench", "where DATE-COMMIT.md and .json are written")
	f.StringVar(&o.commit, "commit", "", "what is measured (default: ask git)")
	f.BoolVar(&short, "quick", false, "two trials of each, and fewer settings; other flags given still count")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unknown argument %q", f.Arg(0))
	}
	var errs []error
	check := func(err error) { errs = append(errs, err) }
	if short {
		check(setDefaults(f, quick))
	}
	if o.manual {
		check(setDefaults(f, manual))
	}
	if o.headline {
		check(setDefaults(f, headline))
	}
	bound := func(ok bool, text string) {
		if !ok {
			check(errors.New(text))
		}
	}
	for _, s := range list(sections) {
		if !slices.Contains(sectionNames, s) {
			check(fmt.Errorf("-sections: %q: must be of %s", s, strings.Join(sectionNames, ",")))
		}
	}
	for _, s := range sectionNames {
		if slices.Contains(list(sections), s) {
			o.sections = append(o.sections, s)
		}
	}
	bound(len(list(sections)) > 0, "-sections: must name one at least")
	bound(o.n >= 1, "-n: must be at least 1")
	bound(o.interfaces >= 10 && o.interfaces <= 1000, "-interfaces: must be 10 to 1000")
	bound(o.tablesPercent >= 1 && o.tablesPercent <= 400, "-tables: must be 1 to 400")
	bound(o.pairN >= 0, "-pair-n: must not be negative")
	bound(o.keepalivedN >= 0 && o.elections >= 0, "-keepalived-n, -elections: must not be negative")
	bound(o.busyFor >= time.Second && o.idleFor >= time.Second, "-busy, -idle: must be at least 1s")
	bound((o.lossFor == 0 || o.lossFor >= time.Second) && o.linkFor >= time.Second, "-loss, -link: must be at least 1s")
	bound(o.threshold >= 5*time.Millisecond, "-stall: must be at least 5ms, below which nothing is recorded")
	o.env = list(env)
	for _, e := range o.env {
		name, _, ok := strings.Cut(e, "=")
		bound(ok && name != "", fmt.Sprintf("-env: %q: must be like RAFTVIP_NICE=-10", e))
	}
	var err error
	o.heartbeats, err = durations("-heartbeats", heartbeats)
	check(err)
	o.loadHeartbeats, err = durations("-load-heartbeats", loadHeartbeats)
	check(err)
	o.adverts, err = keepaliveds(adverts)
	check(err)
	o.older, err = program(o.older)
	check(err)
	return o, errors.Join(errs...)
}

// program returns the absolute path of the program that -older names.
func program(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("-older: %w", err)
	}
	return filepath.Abs(path)
}

func list(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

func durations(name, s string) (ds []time.Duration, err error) {
	for _, text := range list(s) {
		d, err := time.ParseDuration(text)
		if err != nil || d < 20*time.Millisecond || d > 10*time.Second {
			return nil, fmt.Errorf("%s: %q: must be 20ms to 10s", name, text)
		}
		ds = append(ds, d)
	}
	return ds, nil
}

func keepaliveds(s string) (ks []trial.Keepalived, err error) {
	for _, text := range list(s) {
		v, interval, _ := strings.Cut(text, "/")
		d, err := time.ParseDuration(interval)
		version := map[string]int{"v2": 2, "v3": 3}[v]
		if err != nil || version == 0 || d < 10*time.Millisecond {
			return nil, fmt.Errorf("-adverts: %q: must be like v3/100ms", text)
		}
		ks = append(ks, trial.Keepalived{Version: version, Advert: d, Tuned: true})
	}
	return ks, nil
}

func (o options) has(section string) bool { return slices.Contains(o.sections, section) }

// trialsOf is how many trials there are of a keepalived.
func (o options) trialsOf(k trial.Keepalived) int {
	switch {
	case o.keepalivedN > 0:
		return o.keepalivedN
	case k.Detection() >= time.Second:
		return (o.n + 3) / 4
	}
	return (o.n + 1) / 2
}
