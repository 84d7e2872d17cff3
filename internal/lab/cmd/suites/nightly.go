package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// nightly runs parts one after the other. Each day has new seeds.
func nightly(ctx context.Context, names []string, quick, list bool) error {
	today := time.Now()
	all := catalogue(cmp.Or(os.Getenv("RAFTVIP_SEED"), fmt.Sprintf("%d%03d", today.Year(), today.YearDay())))
	parts, err := choose(slices.DeleteFunc(all, func(p part) bool { return p.gateOnly }), names)
	if err != nil {
		return err
	}
	r := &runner{dir: ".", logs: "bin/nightly", out: os.Stdout}
	defer r.showProgress()()
	var failed []string
	for _, p := range parts {
		line := p.line(p.full)
		if quick {
			line = p.line(p.quick)
		}
		switch {
		case list:
			fmt.Printf("%s: %s\n", p.name, line)
		case p.name == "vuln" && len(names) == 0 && !reachesVulnerabilities(ctx):
			r.say("vuln: left out, because Go's vulnerability database cannot be reached")
		default:
			if err := os.RemoveAll(r.logOf(p.name)); err != nil {
				return err
			}
			a, err := r.run(ctx, p.name, line, false)
			if err != nil {
				return err
			}
			if !a.Passed {
				failed = append(failed, p.name)
			}
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d parts failed: %s", len(failed), len(parts), strings.Join(failed, " "))
	}
	return nil
}

func reachesVulnerabilities(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodHead, "https://vuln.go.dev/index/db.json", nil) // the arguments are valid
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
