package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
)

// Duties is what a node's file makes it run for one ownership group. The commands themselves are never sent.
type Duties struct {
	Checks     bool `json:"checks,omitempty"`
	Hooks      bool `json:"hooks,omitempty"`
	MasterHook bool `json:"master_hook,omitempty"`
	Routes     bool `json:"routes,omitempty"`
	// Instances names the first instances that have any of those, and File has the first of them. The names are the cluster's.
	Instances []string `json:"instances,omitempty"`
	File      string   `json:"file,omitempty"`
	// Migrated is true if the node starts from the file that migrate has written.
	Migrated bool `json:"migrated,omitempty"`
	// Acting are those of Instances that have routes, or hooks apart from their sync group's.
	Acting []string `json:"acting,omitempty"`
	// MasterDown and CheckCycle are those of policy.Node. Only the node itself needs the second.
	MasterDown time.Duration `json:"master_down,omitempty"`
	CheckCycle time.Duration `json:"-"`
}

// defaultMasterDown applies to a node without a file, and to one whose version does not report the interval.
var defaultMasterDown = masterDown(&config.Instance{AdvertInt: time.Second, Priority: 100})

// masterDown returns how long a VRRP backup waits before it preempts (RFC 9568, 6.1).
func masterDown(in *config.Instance) time.Duration {
	adverts := 3
	if in.VRRP != nil {
		adverts = in.VRRP.DownTimerAdverts
	}
	return time.Duration(adverts)*in.AdvertInt + time.Duration(256-in.Priority)*in.AdvertInt/256
}

// DutiesOf reads the duties for the instances of a group from a file.
func DutiesOf(file *config.Config, instances []state.Instance) (d Duties) {
	filed := file.InstancesFor(instances)
	d.Migrated = file.Migration != nil
	for _, shared := range instances {
		in := filed[shared.Name]
		if in == nil {
			continue
		}
		checks := len(in.TrackScripts)+len(in.TrackProcesses)+len(in.TrackFiles)+len(in.TrackServices) > 0
		hooks, masterHook := slices.ContainsFunc(file.HooksOf(in), hasStateHook), file.HasMasterHook(in)
		routes := len(in.Routes)+len(in.Rules) > 0
		if hasDuty := checks || hooks || routes; hasDuty && len(d.Instances) < keptDetails {
			d.Instances = append(d.Instances, shared.Name)
			d.File = filed[d.Instances[0]].Pos.File
			if routes || hasStateHook(in.Hooks) {
				d.Acting = append(d.Acting, shared.Name)
			}
		}
		d.Checks, d.Routes = d.Checks || checks, d.Routes || routes
		d.Hooks, d.MasterHook = d.Hooks || hooks, d.MasterHook || masterHook
		d.MasterDown = max(d.MasterDown, masterDown(in))
		d.CheckCycle = max(d.CheckCycle, checkCycle(file, in))
	}
	return d
}

// MayStartServices reports whether a takeover tells a hook, or the reader of one of the file's FIFOs.
func (d Duties) MayStartServices(file *config.Config) bool {
	return d.MasterHook || len(file.FIFOs) > 0
}

func hasStateHook(h config.Hooks) bool {
	return h.Master != nil || h.Any != nil || h.Backup != nil || h.Fault != nil
}

// checkCycle returns the longest time that a script of the instance needs to change its state.
func checkCycle(file *config.Config, in *config.Instance) (longest time.Duration) {
	const run = 500 * time.Millisecond // of the last script
	for _, s := range file.Scripts {
		if slices.ContainsFunc(in.TrackScripts, func(ref config.TrackRef) bool { return ref.Name == s.Name }) {
			longest = max(longest, time.Duration(max(s.Rise, s.Fall))*s.Interval+run)
		}
	}
	return longest
}

// Beyond names the kinds of duties that d has and other has not, such as "checks and hooks", or is "".
func (d Duties) Beyond(other Duties) string {
	var kinds []string
	if d.Checks && !other.Checks {
		kinds = append(kinds, "checks")
	}
	if d.Hooks && !other.Hooks {
		kinds = append(kinds, "hooks")
	}
	if d.Routes && !other.Routes {
		kinds = append(kinds, "routes")
	}
	return strings.Join(kinds, " and ")
}

// A Lack is an instance that a node's file does not have, although another node has duties for it.
// A file that has the instance, with other duties or none, differs on purpose.
type Lack struct {
	Instance, Kinds string
	Node, File      string // where the instance is
	// OnlyChecks is set if the node could serve the instance's addresses all the same.
	OnlyChecks bool
	// MigratedHere and MigratedThere are Duties.Migrated of the node with the lack, and of Node.
	MigratedHere, MigratedThere bool
}

// String reads well after "lacks". It is "" for no lack.
func (l Lack) String() string {
	if l.Instance == "" {
		return ""
	}
	return fmt.Sprintf("the %s that %s has for vrrp_instance %s", l.Kinds, l.Node, l.Instance)
}

// LackOf returns a lack of the node with that ID, or the zero Lack. One of hooks or routes comes first. The reports are those of one group.
func LackOf(s *state.State, id string, reports map[string]Seen) Lack {
	own := reports[id]
	if !own.Known || own.Check.Omitted > 0 || s.Nodes[id].Witness {
		return Lack{}
	}
	var found Lack
	for otherID, other := range s.Nodes {
		if otherID == id || other.Witness {
			continue
		}
		theirs := reports[otherID].Duties
		// This also finds a sync group's hooks, and needs no Acting.
		lacksKind := theirs.Hooks && !own.Duties.Hooks || theirs.Routes && !own.Duties.Routes
		for _, name := range theirs.Instances {
			if slices.Contains(own.Duties.Instances, name) || slices.ContainsFunc(own.Check.Instances, func(in check.InstanceReport) bool { return in.Name == name }) {
				continue
			}
			l := Lack{Instance: display.Clean(name), Kinds: theirs.Beyond(Duties{}), Node: other.Name, File: display.Clean(theirs.File)}
			l.MigratedHere, l.MigratedThere = own.Duties.Migrated, theirs.Migrated
			l.OnlyChecks = !lacksKind && !slices.Contains(theirs.Acting, name)
			if found.Node == "" || l.precedes(found) {
				found = l
			}
		}
	}
	return found
}

func (l Lack) precedes(other Lack) bool {
	if l.OnlyChecks != other.OnlyChecks {
		return other.OnlyChecks
	}
	return l.Node < other.Node
}
