package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var updateScreens = flag.Bool("update-screens", false, "rewrite the files in testdata/screens, and the output in docs/troubleshooting.md")

// A terminal runs commands on the machines of a pair, and keeps what an operator would see.
type terminal struct {
	*dt.World
	t      *testing.T
	n1, n2 *dt.Machine
	screen strings.Builder
}

// run runs a command line, and returns its output.
func (s *terminal) run(m *dt.Machine, line string) string {
	var out strings.Builder
	root := commandsOn(&globals{dialer: m, systemd: true})
	root.SetArgs(append(strings.Fields(line), "--socket", "simulated"))
	root.SetOut(&out)
	root.SetErr(&out)
	if err := execute(root); err != nil {
		printError(&out, false, err)
		fmt.Fprintf(&out, "(exit code %d)\n", exitCode(err))
	}
	return out.String()
}

// termsOfRaft matches the words that an operator of a pair need not know.
var termsOfRaft = regexp.MustCompile(`(?i)leader|voter|third vote|stand-in|(stands?|stood) in\b|quorum`)

// show runs command lines, and adds them to the screen.
func (s *terminal) show(m *dt.Machine, lines ...string) {
	for _, line := range lines {
		out := s.run(m, line)
		if term := termsOfRaft.FindString(out); term != "" && line != "status --verbose" && line != "tiebreak show" {
			s.t.Errorf("%q says %q:\n%s", line, term, out)
		}
		fmt.Fprintf(&s.screen, "%s# raftvip %s\n%s\n", m.Name, line, out)
	}
}

// after lets the pair settle after an event.
func (s *terminal) after(what string) {
	fmt.Fprintf(&s.screen, "--- %s\n\n", what)
	time.Sleep(15 * time.Second)
}

// hinted runs the command at the end of the first hint of a command, as an operator would paste it.
func (s *terminal) hinted(m *dt.Machine, line string) {
	s.t.Helper()
	out := s.run(m, line)
	hint := regexp.MustCompile(`(?m)^hint: (?:.*: )?raftvip (.*)$`).FindStringSubmatch(out)
	if hint == nil {
		s.t.Fatalf("%s prints no command:\n%s", line, out)
	}
	s.show(m, hint[1])
}

// varying matches what differs between two runs.
var varying = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`rvt1\.\S+`), "TOKEN"},
	{regexp.MustCompile(`(?m)^still waiting.*\n`), ""},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?(\.\d+)?( [A-Z+-][A-Z\d]+|Z)?`), "TIME"},
	{regexp.MustCompile(`(up to |\b[\d.]+[µm]?s to )?\b[\d.]+[µm]?s\b`), "DURATION"},
	{regexp.MustCompile(`cluster +\w+, leader (\w+), term \d+`), "cluster   ID, leader $1, term N"},
	{regexp.MustCompile(`/\S+/raftvip.conf`), "FILE"},
}

func withoutVarying(screen string) string {
	for _, v := range varying {
		screen = v.pattern.ReplaceAllString(screen, v.with)
	}
	// The widths of the columns of history follow the durations.
	return regexp.MustCompile(`(?m)^(TIME|WHEN) .*$`).ReplaceAllStringFunc(screen, func(row string) string {
		return regexp.MustCompile(`  +`).ReplaceAllString(row, " | ")
	})
}

var situations = map[string]func(s *terminal){
	"healthy": func(s *terminal) {
		s.show(s.n1, "status")
		s.show(s.n2, "status", "status --verbose", "status --check", "tiebreak show")
	},
	"transfer": func(s *terminal) {
		s.show(s.n2, "transfer")
		s.after("a moment later")
		s.show(s.n2, "status", "history")
	},
	"set": func(s *terminal) {
		s.n1.Units.Set("haproxy", true)
		s.n2.Units.Set("haproxy", false)
		s.run(s.n1, "service track haproxy")
		s.show(s.n2, "set --prefer n2", "set --drain 30s --check http://127.0.0.1/healthz", "set --status-page 127.0.0.1:7356 --timeout auto",
			"set --status-page :7356 --drain=", "set")
		s.after("a moment later")
		s.show(s.n2, "service list")
	},
	"set-refused": func(s *terminal) {
		s.n1.Units.Respond(urlcheck.StatusError(404))
		s.n2.Units.Respond(urlcheck.StatusError(404))
		s.show(s.n2, "set --knock off --prefer n9", "set --knock off --drain soon", "set --knock off --require http://127.0.0.1/typo",
			"set --knock off --check http://127.0.0.1/typo")
		s.n1.PowerOff()
		s.after("n1 loses power")
		s.show(s.n2, "set --knock off", "set")
	},
	"reload-after-transfer": func(s *terminal) {
		s.run(s.n1, "transfer n2")
		s.n1.WriteConfig(dt.File(200))
		s.show(s.n1, "reload")
		s.n2.WriteConfig(dt.File(250))
		s.show(s.n2, "reload")
	},
	"owner-drained": func(s *terminal) {
		s.show(s.n1, "drain")
		s.after("a moment later")
		s.show(s.n1, "status", "drain n2")
		s.hinted(s.n2, "status")
	},
	"maintenance": func(s *terminal) {
		s.n1.Units.Set("haproxy", true)
		s.n2.Units.Set("haproxy", true)
		s.run(s.n1, "service track haproxy")
		s.run(s.n1, "set --check http://127.0.0.1/healthz")
		s.run(s.n1, "drain n2")
		s.n2.Units.Set("haproxy", false)
		s.after("n2 is drained, and its HAProxy is stopped")
		s.show(s.n2, "status", "status --check", "status --check --allow-maintenance")
		s.show(s.n1, "undrain")
		s.n2.Stop()
		s.after("n2 is off")
		s.show(s.n1, "status", "status --verbose", "undrain")
		s.n1.Units.Set("haproxy", false)
		s.after("HAProxy dies on n1")
		s.show(s.n1, "status", "status --check --allow-maintenance")
		s.n1.Units.Set("haproxy", true)
		s.n2.Units.Set("haproxy", true)
		s.n2.Start()
		s.after("HAProxy and n2 are back")
		s.hinted(s.n2, "status")
		s.after("a moment later")
		s.show(s.n2, "status --check")
	},
	"standby-stopped": func(s *terminal) {
		s.n2.Stop()
		s.after("n2 is stopped")
		s.show(s.n1, "status", "drain")
	},
	"owner-stopped": func(s *terminal) {
		s.n1.Stop()
		s.after("n1 is stopped")
		s.show(s.n2, "status", "history")
	},
	"standby-dead": func(s *terminal) {
		s.n2.PowerOff()
		s.after("n2 loses power")
		s.show(s.n1, "status")
		s.hinted(s.n1, "status")
	},
	"owner-dead": func(s *terminal) {
		s.n1.PowerOff()
		s.after("n1 loses power")
		s.show(s.n2, "status", "history", "vip del 192.0.2.100 --force", "node remove n1", "token create")
	},
	"owner-back": func(s *terminal) {
		on := s.n1.PowerOff()
		s.after("n1 loses power")
		on()
		s.after("n1 is back")
		s.show(s.n2, "status", "history")
	},
	"owner-removed": func(s *terminal) {
		s.n1.PowerOff()
		s.after("n1 loses power")
		s.show(s.n2, "node remove n1 --force")
		s.after("a moment later")
		s.show(s.n2, "status", "history")
	},
	"drained-survivor": func(s *terminal) {
		s.run(s.n1, "drain n2")
		time.Sleep(time.Second)
		s.n1.PowerOff()
		s.after("n2 is drained, and n1 loses power")
		s.show(s.n2, "status")
		s.hinted(s.n2, "status")
		s.after("a moment later")
		s.show(s.n2, "status")
	},
	"firewall": func(s *terminal) {
		s.n1.CutFrom(s.n2)
		s.after("a firewall blocks the daemons' port")
		s.show(s.n1, "status")
		s.show(s.n2, "status", "node remove n1 --force")
	},
	"owner-cut-off": func(s *terminal) {
		heal := s.n1.Isolate()
		s.after("the switch port of n1 stops forwarding")
		s.show(s.n1, "status")
		s.show(s.n2, "status")
		heal()
		s.after("it forwards again")
		s.show(s.n1, "history")
	},
	"peer-and-gateway-gone": func(s *terminal) {
		s.n2.PowerOff()
		s.LAN.Set(dt.LANFaults{GatewayOff: true})
		s.after("n2 and the gateway lose power")
		s.show(s.n1, "status", "tiebreak set owner")
		s.hinted(s.n1, "tiebreak set owner")
		s.after("a moment later")
		s.show(s.n1, "status")
	},
	"stand-in-gave-up": func(s *terminal) {
		on := s.n1.PowerOff()
		s.after("n1 loses power")
		s.n2.Tracked.Set("uplink", false)
		s.after("the uplink of n2 fails")
		s.show(s.n2, "status")
		on()
		s.after("n1 is back")
		s.show(s.n1, "history")
	},
	"check-fails-on-owner": func(s *terminal) {
		s.n1.Tracked.Set("uplink", false)
		s.after("the uplink of n1 fails")
		s.show(s.n2, "status", "history", "transfer n1")
	},
	"check-fails-on-both": func(s *terminal) {
		s.n2.Tracked.Set("uplink", false)
		s.n1.Tracked.Set("uplink", false)
		s.after("both uplinks fail")
		s.show(s.n1, "status")
	},
	"service-down": func(s *terminal) {
		s.n1.Units.Set("haproxy", true)
		s.n2.Units.Set("haproxy", true)
		s.show(s.n1, "service track haproxy")
		s.after("a moment later")
		s.show(s.n1, "status")
		s.n1.Units.Set("haproxy", false)
		s.after("HAProxy dies on n1")
		s.show(s.n1, "status")
	},
	"weak-check": func(s *terminal) {
		for m, priority := range map[*dt.Machine]int{s.n1: 150, s.n2: 100} {
			m.WriteConfig(dt.File(priority, "track_interface { uplink weight 2 }"))
		}
		s.run(s.n1, "reload")
		s.run(s.n2, "reload")
		s.after("both files get weight 2")
		s.show(s.n2, "status")
	},
	"bad-file": func(s *terminal) {
		s.n2.WriteConfig(strings.Replace(trackingFile(100), "192.0.2.100", "192.0.2.300", 1))
		s.show(s.n2, "reload")
		s.after("a moment later")
		s.show(s.n2, "status")
	},
	"reload-on-stand-in": func(s *terminal) {
		s.n1.PowerOff()
		s.after("n1 loses power")
		s.n2.WriteConfig(trackingFile(120))
		s.show(s.n2, "reload")
		s.n2.WriteConfig(strings.Replace(trackingFile(120), "192.0.2.100", "192.0.2.101", 1))
		s.show(s.n2, "reload")
	},
	"register-gone": func(s *terminal) {
		s.run(s.n1, "tiebreak set file:///srv/register")
		s.Register.Break(dt.RegisterFault{Absent: true})
		time.Sleep(time.Minute)
		s.after("the register is gone")
		s.show(s.n1, "status")
	},
	"third-node-leaves": func(s *terminal) {
		n3 := s.Add(trackingFile(50))
		if err := n3.Join(s.n1, dt.JoinOptions{}); err != nil {
			s.t.Fatal(err)
		}
		n3.Start()
		s.after("n3 joins")
		s.show(n3, "status", "leave")
		s.after("a moment later")
		s.show(s.n1, "status")
	},
	"typing-errors": func(s *terminal) {
		s.show(s.n1, "stauts", "token craete", "join --replace", "node remove", "transfer n9")
	},
}

func trackingFile(priority int) string { return dt.File(priority, "track_interface { uplink }") }

func onTerminal(t *testing.T, test func(s *terminal)) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(trackingFile(150), trackingFile(100))
		w.AwaitHealthy(all...)
		time.Sleep(5 * time.Second)
		test(&terminal{World: w, t: t, n1: all[0], n2: all[1]})
	})
}

// Read a changed screen as an operator would before you accept it with -update-screens.
func TestScreensOfAPairMatchGoldenFiles(t *testing.T) {
	for name, situation := range testutil.SampleNamed(situations) {
		t.Run(name, func(t *testing.T) {
			onTerminal(t, func(s *terminal) {
				situation(s)
				path, got := filepath.Join("testdata", "screens", name+".txt"), withoutVarying(s.screen.String())
				if *updateScreens {
					if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
						s.t.Fatal(err)
					}
				}
				if want, err := os.ReadFile(path); err != nil || string(want) != got {
					s.t.Errorf("the screen is not that of %s (%v):\n%s", path, err, got)
				}
			})
		})
	}
}

func TestStatusOfAHealthyPairFitsTenLinesOf80Columns(t *testing.T) {
	onTerminal(t, func(s *terminal) {
		s.n1.Units.Set("haproxy", true)
		s.n2.Units.Set("haproxy", true)
		s.run(s.n1, "service track haproxy")
		time.Sleep(15 * time.Second)
		out := s.run(s.n2, "status")
		lines := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
		for _, line := range lines {
			if len(lines) > 10 || len(line) > 80 || !strings.HasPrefix(out, string(api.Healthy)) {
				s.t.Fatalf("%d lines, one of %d columns:\n%s", len(lines), len(line), out)
			}
		}
	})
}

func TestHelpExamplesNameCommandsAndFlagsThatExist(t *testing.T) {
	for _, line := range examples {
		line, _, _ = strings.Cut(line, "#")
		c, rest, err := rootCommand().Find(strings.Fields(line))
		if err == nil {
			err = c.ParseFlags(rest)
		}
		if err == nil {
			err = c.ValidateArgs(c.Flags().Args())
		}
		if err != nil || !strings.Contains(c.Example, "raftvip "+line) {
			t.Errorf("%s: %v; the examples of %s are %q", line, err, c.CommandPath(), c.Example)
		}
	}
}
