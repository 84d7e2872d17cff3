package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

var (
	otherInstance = strings.NewReplacer(" V ", " R ", "id 7", "id 8", ".10/", ".20/").Replace(instance)
	writer        = tracking(instance, "primary")
	reader        = tracking(otherInstance, "replica")
)

func tracking(instance, script string) string {
	return "vrrp_script " + script + " {\nscript /bin/true\n}\n" + strings.Replace(instance, "lo\n", "lo\ntrack_script { "+script+" }\n", 1)
}

// failsOn puts the instance V in fault on the nodes with these indexes.
func failsOn(kind string, nodes ...int) func(*api.Status) {
	return func(st *api.Status) {
		for _, i := range nodes {
			n := &st.Nodes[i]
			n.Alive, n.Eligible, n.Why = true, false, "is in fault"
			terms := []check.Term{{Kind: kind, Name: "primary", Known: true}}
			n.Checks = []check.InstanceReport{{Name: "V", Ready: true, Faults: []string{"primary failed"}, Terms: terms}}
		}
	}
}

// invited returns the options of the line that migrate has printed.
func (h *fakeHost) invited() Options {
	_, line, _ := strings.Cut(h.out.String(), "echo ")
	return Options{Peer: "there", Token: strings.Fields(line)[0], Force: strings.Contains(line, "--force")}
}

func TestDatabasePairMigratesFromItsReplica(t *testing.T) {
	var next Options
	onBackup(t, "replica", writer, func(t *testing.T, h *fakeHost) {
		h.spoil = failsOn(check.KindScript, 0)
		testutil.Must(t, h.run(Options{}))
		h.wantRaftvip()
		wantText(t, h.talk.String(), `add "selects_owner" to its block (`+h.Path(oldFile)+":1)", "addresses pause")
		next = h.invited()
	})
	onBackup(t, "a weight does not keep the address away", writer, func(t *testing.T, h *fakeHost) {
		h.spoil = func(st *api.Status) {
			failsOn(check.KindScript, 0)(st)
			n := &st.Nodes[0]
			n.Eligible, n.Checks[0].Faults, n.Checks[0].Terms[0].Weight = true, nil, 20
		}
		testutil.Must(t, h.run(Options{}))
		wantText(t, h.talk.String(), "here will serve V", `"weight 0"`)
	})
	onBackup(t, "a link that is down is no role", writer, func(t *testing.T, h *fakeHost) {
		h.spoil = failsOn(check.KindInterface, 0)
		wantError(t, h.run(Options{}), "is in fault")
		h.wantKeepalived()
	})
	onBackup(t, "primary", writer, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		h.spoil = func(st *api.Status) {
			failsOn(check.KindScript, 1)(st)
			st.Groups[0].Owner, st.Groups[0].Addresses[0].State = "here", "present"
		}
		testutil.Must(t, h.run(next))
		h.wantRaftvip()

		testutil.Must(t, h.undo(Options{}))
		h.wantSteps(slices.Concat([]string{"stage beside", "leave --force"}, restoreSteps)...)
		wantText(t, h.talk.String(), "a check keeps there from taking over instance V")
	})
	onBackup(t, "the check fails under raftvip", writer, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts, h.spoil = true, false, failsOn(check.KindScript, 0, 1)
		wantError(t, h.run(next), "does not serve 192.0.2.10, and hears no VRRP master that does: primary failed")
		h.wantKeepalived()
	})
}

func TestForcedMigrationIsNotCompleteWhileAnAddressIsSilent(t *testing.T) {
	for name, spoil := range map[string]func(*api.Status){
		"no owner":               func(st *api.Status) { st.Groups[0].Owner = "" },
		"absent here":            func(st *api.Status) { st.Groups[0].Owner = "here" },
		"absent there":           func(st *api.Status) { st.Groups[0].Nodes = []api.GroupNode{{Owner: true, Missing: 1}} },
		"the owner lacks a role": failsOn(check.KindScript, 1),
	} {
		onBackup(t, name, writer, func(t *testing.T, h *fakeHost) {
			h.spoil = spoil
			wantError(t, h.run(Options{Peer: "there", Token: "TOKEN", Force: true}), "raftvip does not serve 192.0.2.10", "--undo")
		})
	}
}

func TestBothMachinesChooseTheSameOwnership(t *testing.T) {
	for name, c := range map[string]struct {
		file             string
		serves, separate bool
	}{
		"writer and reader":      {file: writer + reader, separate: true},
		"each serves an address": {file: instance + otherInstance, serves: true, separate: true},
		"alike":                  {file: instance + otherInstance},
	} {
		o := Options{Force: true}
		for _, machine := range []string{"first", "second"} {
			onBackup(t, name+", "+machine, c.file, func(t *testing.T, h *fakeHost) {
				h.write(configfile.DefaultConfigPath, "raft {\ndscp 0\n}\n")
				h.serves, o.KeepVRRP = c.serves == (machine == "first"), true
				testutil.Must(t, h.run(o))
				if text := h.read(configfile.MigratedPath); strings.Contains(text, "ownership separate") != c.separate {
					t.Errorf("migrate has written:\n%s", text)
				}
				o = h.invited()
			})
		}
	}
	onBackup(t, "the file insists", writer+reader, func(t *testing.T, h *fakeHost) {
		h.write(configfile.DefaultConfigPath, "raft {\nownership together\n}\n")
		h.serves = true
		wantError(t, h.run(Options{Force: true}), "raftvip.conf:2: ownership together", "write ownership separate")
		h.wantSteps()
	})
}
