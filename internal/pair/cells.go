package pair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// A Register is a store of write-once cells: a register.Client.
type Register interface {
	// Run keeps the register usable until ctx ends.
	Run(ctx context.Context) error
	// Create writes a cell unless it exists. After an error the cell may still be created later.
	Create(ctx context.Context, cell, value string) (created bool, err error)
	Read(ctx context.Context, cell string) (value string, found bool, err error)
}

// requestWithin limits each request of a claim or a preflight.
const requestWithin = 5 * time.Second

// limited is a Register whose requests end after requestWithin.
type limited struct{ Register }

func (r limited) Create(ctx context.Context, cell, value string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestWithin)
	defer cancel()
	return r.Register.Create(ctx, cell, value)
}

func (r limited) Read(ctx context.Context, cell string) (string, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestWithin)
	defer cancel()
	return r.Register.Read(ctx, cell)
}

// ErrNoMarker means that a store responds, but is not the one that was set up.
var ErrNoMarker = errors.New("the store lacks the marker that was written at setup: it is not mounted, was emptied, or is another store")

func markerCell(marker string) string { return "markers/" + marker }

// NewMarker writes a new marker to a register and returns it.
func NewMarker(ctx context.Context, r Register) (string, error) {
	marker := rand.Text()
	if _, err := r.Create(ctx, markerCell(marker), marker); err != nil {
		return "", err
	}
	return marker, ReadMarker(ctx, r, marker)
}

// ReadMarker checks that a register is the right store, and that its replies arrive.
func ReadMarker(ctx context.Context, r Register, marker string) error {
	value, found, err := r.Read(ctx, markerCell(marker))
	if err == nil && (!found || value != marker) {
		return ErrNoMarker
	}
	return err
}

// Contend tries to create a cell, and reports whether the cell holds value. A create that fails may
// have taken effect, so the cell is read after every result but success.
func Contend(ctx context.Context, r Register, cell, value string) (won bool, err error) {
	created, createErr := r.Create(ctx, cell, value)
	if created && createErr == nil {
		return true, nil
	}
	holder, found, err := r.Read(ctx, cell)
	switch {
	case err == nil && found:
		return holder == value, nil
	case createErr != nil:
		return false, createErr
	case err != nil:
		return false, err
	}
	return false, fmt.Errorf("the store refused to create cell %s, but does not have it", cell)
}
