package lan

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A moment is what the loop would gather at one instant of a situation.
type moment struct {
	input
	carrier carrierFacts
	// elapsed counts from the last heartbeat.
	elapsed time.Duration
	// answered and acked are the arguments of evidenceAt.
	answered, acked time.Duration
	// justProbed means that the last step sent a probe, and paused that the process does not run.
	justProbed, paused bool
}

func (m *moment) loseGateway() { m.answered, m.connected, m.carrier.cutOff = 0, false, true }

func (m *moment) peerSays(state groupState) { m.says(state, time.Hour) }

var standbyRows = map[string]func(*moment){
	"nobody answers its probes":                    func(*moment) {},
	"it is not fit":                                func(m *moment) { m.fit = false },
	"it is paused during its probes, until 600 ms": func(m *moment) { m.paused = m.elapsed > 285*ms && m.elapsed < 600*ms },

	"the gateway is silent": (*moment).loseGateway,
	"the gateway is silent until 600 ms": func(m *moment) {
		if m.elapsed < 600*ms {
			m.loseGateway()
		} else {
			m.reconnected = start + 600*ms
		}
	},
	"the gateway is silent, and the peer has said that it stops": func(m *moment) { m.loseGateway(); m.carrier.notes.peerStops = true },
	"the gateway is silent, and only this node knew that":        func(m *moment) { m.loseGateway(); m.carrier.notes.missesGateway = true },
	"the gateway is silent, and the node has a waiver":           func(m *moment) { m.loseGateway(); m.carrier.waived = true },
	"the pair has `gateway none`":                                func(m *moment) { m.loseGateway(); m.carrier.noGateway = true },
	"the gateway is silent, and both nodes knew that": func(m *moment) {
		m.loseGateway()
		m.carrier.notes = notes{missesGateway: true, peerMissesGateway: true}
	},
	"both knew of a silent gateway, but the peer advertises an answer": func(m *moment) {
		m.loseGateway()
		m.carrier.notes = notes{missesGateway: true, peerMissesGateway: true}
		m.carrier.advertised, m.carrier.peer = true, justAnswered
	},

	"the owner answers the probes":                            func(m *moment) { m.claimed = m.justProbed },
	"the owner advertises that it serves":                     func(m *moment) { m.peerSays(serving) },
	"the owner advertises until 600 ms":                       func(m *moment) { m.says(serving, 600*ms) },
	"the owner advertises at 600 ms that its lease has ended": func(m *moment) { m.peerSays(idle); m.says(serving, 600*ms) },
	"the peer runs, and has advertised no lease":              func(m *moment) { m.peerSays(idle) },
	"the peer's process was never heard to advertise":         func(m *moment) { m.advertises = false },
	"a credible peer of higher rank is ready":                 func(m *moment) { m.peerSays(ready); m.credible = true },
	"a peer of lower rank hears this node, and begins a takeover later": func(m *moment) {
		if m.elapsed > 285*ms {
			m.peerSays(taking)
		}
		m.lower, m.mutual, m.credible = true, true, true
	},
	"no advertisements arrive, and the peer replies as a stand-in":      func(m *moment) { m.contested, m.lower = true, true },
	"no advertisements arrive, and a peer with the lower ID probes too": func(m *moment) { m.probed = true },
}

var ownerRows = map[string]func(*moment){
	"the gateway answers":   func(*moment) {},
	"the gateway is silent": (*moment).loseGateway,

	"the gateway is silent, and the peer acknowledges advertisements": func(m *moment) { m.loseGateway(); m.acked = m.now },
	"the gateway is silent, and the peer is gone":                     func(m *moment) { m.loseGateway(); m.carrier.peerGone = true },

	"both nodes advertise that they are cut off":       func(m *moment) { m.loseGateway(); m.carrier.advertised, m.carrier.peer = true, cutOff },
	"the peer is gone, and the node has no carrier":    func(m *moment) { m.loseGateway(); m.carrier.peerGone, m.carrier.hasCarrier = true, false },
	"it must give the group up, and has lost a link":   func(m *moment) { m.fit, m.barred, m.unplugged = false, true, true },
	"it is not fit, and serves nothing":                func(m *moment) { m.fit, m.answers = false, false },
	"a credible peer of higher rank serves too":        func(m *moment) { m.peerSays(serving); m.credible = true },
	"a credible peer of lower rank serves too":         func(m *moment) { m.peerSays(serving); m.credible, m.lower = true, true },
	"a peer that is not credible serves too":           func(m *moment) { m.peerSays(serving); m.peer.priority = 1 },
	"a ready peer hears this node, and can serve more": func(m *moment) { m.peerSays(ready); m.mutual, m.credible, m.own.missing = true, true, 1 },
	"the same with `gateway none`, and the peer has the higher priority": func(m *moment) {
		m.loseGateway()
		m.peerSays(serving)
		m.carrier.noGateway, m.peer.priority = true, 1
	},
	"a credible peer is about to take over, and does not hear this node":            func(m *moment) { m.peerSays(taking); m.credible, m.lower = true, true },
	"no advertisements arrive, and the peer replies as a stand-in":                  func(m *moment) { m.contested, m.lower = true, true },
	"no advertisements arrive, and a peer with the lower ID answers for an address": func(m *moment) { m.claimed = true },
	"no advertisements arrive, and a peer with the higher ID keeps answering":       func(m *moment) { m.claimed, m.lower = true, true },
}

// resultOf steps the rules from the instant at which a heartbeat is overdue, and returns the result in the words of the table.
func resultOf(owner bool, situation func(*moment)) string {
	const h, overdueAfter = 300 * ms, 150 * ms
	after := func(d time.Duration) string {
		if d >= time.Second {
			return fmt.Sprintf("after %.1f s", d.Seconds())
		}
		return fmt.Sprintf("after %d ms", d.Round(10*ms).Milliseconds())
	}
	var c contest
	var a actions
	for elapsed := overdueAfter; elapsed < 5*time.Second; elapsed += ms / 2 {
		m := moment{elapsed: elapsed, carrier: carrierFacts{hasCarrier: true}, answered: start + elapsed, justProbed: a.probe}
		m.input = input{timing: timing{h, h / 3}, now: start + elapsed, silent: start, bound: h - elapsed, fit: true, connected: true}
		m.advertises, m.leased, m.alone, m.answers = true, owner, true, owner
		situation(&m)
		if m.paused {
			continue
		}
		m.evidence = m.recent(m.now, m.carrier.evidenceAt(m.now, m.answered, m.acked))
		c, a = c.step(m.input)
		switch renews := a.keep && m.evidence; {
		case a.take:
			return "takes " + after(elapsed)
		case a.yield != "" && elapsed == overdueAfter:
			return "yields at once"
		case a.yield != "":
			return "yields " + after(elapsed-overdueAfter)
		case owner && !renews:
			return "lets its lease run out"
		}
	}
	if owner {
		return "keeps"
	}
	return "waits"
}

func readFiles(t *testing.T, names ...string) string {
	t.Helper()
	var all strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// The expected results are the last column of the table in DESIGN.md.
func TestWhenANodeTakesKeepsAndYields(t *testing.T) {
	untested := map[string]func(*moment){}
	for role, rows := range map[string]map[string]func(*moment){"Standby: ": standbyRows, "Owner: ": ownerRows} {
		for name, situation := range rows {
			untested[role+name] = situation
		}
	}
	code := regexp.MustCompile(`//.*`).ReplaceAllString(readFiles(t, "rules.go", "take.go", "carrier.go"), "")
	_, table, found := strings.Cut(readFiles(t, "../DESIGN.md"), "| Situation | Name in the code | The node |\n| --- | --- | --- |\n")
	if !found {
		t.Fatal("the design has no such table")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.SplitSeq(table, "\n") {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		if len(cells) != 3 || untested[cells[0]] == nil {
			t.Errorf("the row %q has no test", row)
			continue
		}
		name, rule, want := cells[0], strings.Trim(cells[1], "`"), cells[2]
		if got := resultOf(strings.HasPrefix(name, "Owner: "), untested[name]); got != want {
			t.Errorf("%s: the node %s, but the design says that it %s", name, got, want)
		}
		if !regexp.MustCompile(`\b` + regexp.QuoteMeta(rule) + `\b`).MatchString(code) {
			t.Errorf("%s: the rules have no %s", name, rule)
		}
		delete(untested, name)
	}
	for name := range untested {
		t.Errorf("the design has no row %q", name)
	}
}
