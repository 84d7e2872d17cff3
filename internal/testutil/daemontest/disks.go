package daemontest

import (
	"maps"
	"slices"
	"sync"
)

// Disks are the mounts of a machine, by their mount points.
type Disks struct {
	mu     sync.Mutex
	points map[string]bool
}

// Set mounts or unmounts a disk.
func (d *Disks) Set(point string, mounted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.points == nil {
		d.points = make(map[string]bool)
	}
	d.points[point] = true
	if !mounted {
		delete(d.points, point)
	}
}

// Has reports whether a disk is mounted.
func (d *Disks) Has(point string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.points[point]
}

func (d *Disks) list() ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.points)), nil
}
