package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file is the part of the judge of status that acts like a reader in a hurry: it pastes each command that a
// status page sets apart, whatever its condition says.

// pasteShowsWithin is how long the client watches after a command. The leases of a lost majority end sooner.
const pasteShowsWithin = 3 * time.Second

type paste struct {
	on      *netlab.Machine
	command string
}

var (
	onEveryNode = regexp.MustCompile(`\bon (every node|each node|both)\b`)
	onNamedNode = regexp.MustCompile(`.*\bon (lb\d+)\b`)
)

// pasteHints fails the test if a client that is served loses its service to such a command.
func (s *site) pasteHints() {
	s.t.Helper()
	for _, p := range s.commandsSetApart() {
		step := eventStep{outage: plannedOutage, cuts: true}
		seen := s.observe(step, func() {
			s.t.Logf("pasted %s# %s: %v", p.on.Name, p.command, get[netlab.Output](s.t)(p.on.Run(s.ctx, p.command)))
			time.Sleep(pasteShowsWithin)
		})
		if err := seen.judge(step); err != nil {
			s.t.Fatalf("%s# %s: %v", p.on.Name, p.command, err)
		}
	}
}

// commandsSetApart returns the commands on the pages of all running nodes, each once.
func (s *site) commandsSetApart() (all []paste) {
	running := slices.DeleteFunc(slices.Clone(s.pair), s.status.isLeftOut)
	for _, viewed := range running {
		page, err := readPage(s.ctx, viewed)
		if err != nil {
			s.t.Logf("%s has no page: %v", viewed.Name, err)
			continue
		}
		for _, line := range page.Lines {
			for _, m := range running {
				if p := (paste{m, line.Hint.Command}); p.command != "" && isMeantFor(m.Name, line.Hint, viewed.Name) && !slices.Contains(all, p) {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// A pageEvent is the part of statuspage.Snapshot that has the hints.
type pageEvent struct{ Lines []struct{ Hint hint.Box } }

// readPage returns the first event that a node sends to its status page.
func readPage(ctx context.Context, m *netlab.Machine) (page pageEvent, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusLag)
	defer cancel()
	client := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return closingDialer{ctx}.DialContext(ctx, "unix", m.Path(configfile.DefaultSocket))
	}}}
	response, err := client.Get("http://raftvip/events")
	if err != nil {
		return page, err
	}
	defer response.Body.Close()
	for events := bufio.NewReader(response.Body); ; {
		line, err := events.ReadString('\n')
		if err != nil {
			return page, err
		}
		if data, found := strings.CutPrefix(line, "data: "); found {
			return page, json.Unmarshal([]byte(data), &page)
		}
	}
}

// isMeantFor reports whether the hint on the page of the node viewed asks for its command on a machine.
func isMeantFor(machine string, box hint.Box, viewed string) bool {
	switch named := onNamedNode.FindStringSubmatch(box.Lead); {
	case onEveryNode.MatchString(box.Lead):
		return true
	case named != nil:
		return machine == named[1]
	}
	return machine == viewed
}
