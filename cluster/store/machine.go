package store

import (
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"time"

	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Files of a data directory that say whether it may be used here.
const (
	machineFile    = "machine.json"
	RolledBackFile = "void.json"
)

// A binding records the machine to which the data directory belongs.
type binding struct {
	machine.Facts
	// Generation counts the moves to another machine; see identity.Incarnation.
	Generation uint64    `json:"claim,omitempty"`
	At         time.Time `json:"at"`
}

// An OtherMachineError reports that the data directory belongs to another machine, where its node
// may still be running.
type OtherMachineError struct {
	Path string
	Node string
	// Differs describes how the machines differ.
	Differs string
}

func (e *OtherMachineError) Error() string {
	return fmt.Sprintf("data directory %s of node %s belongs to another machine: this one has %s", e.Path, e.Node, e.Differs)
}

// ErrRolledBack means that the directory has less than its node had acknowledged.
var ErrRolledBack = errors.New("the data directory is older than what its node has acknowledged")

// bind ties the directory to this machine.
func (d *DataDir) bind(now machine.Facts, claim uint64) error {
	now.Directory = machine.DirectoryID(d.path)
	return d.write(machineFile, binding{Facts: now, Generation: claim, At: time.Now().UTC()})
}

// CheckMachine checks that the directory is on its own machine, records any new facts about the machine,
// and returns the directory's claim: the number of moves to another machine. A directory from a
// version without bindings is bound to the current machine. The claim is also valid with ErrRolledBack.
func (d *DataDir) CheckMachine(node string, now machine.Facts) (uint64, error) {
	claim, err := d.checkBinding(node, now)
	if err != nil {
		return 0, err
	}
	var f identity.Finding
	if err := d.read(RolledBackFile, &f); err == nil {
		return claim, fmt.Errorf("%s: %w: %s", d.path, ErrRolledBack, f.Text)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	return claim, nil
}

func (d *DataDir) checkBinding(node string, now machine.Facts) (claim uint64, _ error) {
	now.Directory = machine.DirectoryID(d.path)
	var b binding
	err := d.read(machineFile, &b)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, d.bind(now, 0)
	} else if err != nil {
		return 0, err
	}
	if why := machine.Differs(b.Facts, now); why != "" {
		return 0, &OtherMachineError{Path: d.path, Node: node, Differs: why}
	}
	if merged := machine.Merge(b.Facts, now); !reflect.DeepEqual(merged, b.Facts) {
		_ = d.bind(merged, b.Generation) // the old record still recognises this machine, and NoteMachine tries again
	}
	return b.Generation, nil
}

// NoteMachine records the machine's current interfaces, so that the next start recognises one of
// them. It checks nothing, because a running process is on its own machine.
func (d *DataDir) NoteMachine(now machine.Facts) error {
	var b binding
	if err := d.read(machineFile, &b); err != nil {
		return err
	}
	now.Directory = machine.DirectoryID(d.path)
	if merged := machine.Merge(b.Facts, now); !reflect.DeepEqual(merged, b.Facts) {
		b.Facts = merged
		return d.write(machineFile, b)
	}
	return nil
}

// MoveHere binds the directory to this machine. With it, an operator declares that the node runs
// only here from now on. Other members then ignore the node on the previous machine.
func (d *DataDir) MoveHere() error {
	if _, err := d.Identity(); err != nil {
		return err
	}
	var b binding
	if err := d.read(machineFile, &b); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.bind(machine.Read(), b.Generation+1)
}

// MarkRolledBack records that the directory must not be used again.
func (d *DataDir) MarkRolledBack(why identity.Finding) error { return d.write(RolledBackFile, why) }
