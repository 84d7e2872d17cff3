package inplace

import (
	"context"
	"encoding/json"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Format is the version of a Note and of the kernel state that goes with it. A program continues only its own.
const Format = 1

// A Note is what a process leaves to the next one.
type Note struct {
	Format int                  `json:"format"`
	NodeID string               `json:"node_id"`
	Run    identity.Incarnation `json:"run"`
	// File is a digest of the configuration in force.
	File string `json:"file"`
	// Until is when the addresses fall silent, as boottime.Now. The kernel has the same value, unless the lease was given up.
	Until time.Duration `json:"until"`
	// Tenures has the groups that the node owns, by ID.
	Tenures map[string]Tenure `json:"tenures"`
	// Observed is the result of reporting.Observers.Settled.
	Observed json.RawMessage `json:"observed"`
}

// A Tenure is a node's ownership of one group.
type Tenure struct {
	Term uint64 `json:"term"`
	// LeaseEnd is the end of the voters' support, as boottime.Now.
	LeaseEnd time.Duration `json:"lease_end"`
	// FirstTerm and Pinned are those of owner.View.
	FirstTerm uint64 `json:"first_term"`
	Pinned    bool   `json:"pinned,omitempty"`
	// HasSuccessor means that another node could take the group over.
	HasSuccessor bool `json:"has_successor,omitempty"`
}

// A Host is the service manager and the machine around a daemon that restarts.
type Host interface {
	// Restarting reports whether the service manager starts the daemon again as soon as it has exited.
	Restarting(context.Context) bool
	// Check returns why the machine rules a restart in place out.
	Check(context.Context) error
	// Leave stores the note for the next process.
	Leave(Note) error
	// Take returns the note, or nil. It returns no note that it has not deleted.
	Take() (*Note, error)
	// AllowStop gives a stop that has waited its whole time again.
	AllowStop()
	// Exit ends the process, and releases nothing.
	Exit()
}
