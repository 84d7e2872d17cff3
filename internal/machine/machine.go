// Package machine identifies the machine that a data directory belongs to, and detects the cloud
// platform that the machine runs on.
package machine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Facts identify a machine. A fact that could not be read is empty and is not compared.
type Facts struct {
	// MachineID is the ID of the installed system (machine-id(5)).
	MachineID string `json:"machine_id,omitempty"`
	// ProductUUID is the UUID that the firmware reports.
	ProductUUID string `json:"product_uuid,omitempty"`
	// Serial is the serial number of a board, which has no such UUID.
	Serial string `json:"serial,omitempty"`
	// Directory tells the data directory from its copies; see DirectoryID.
	Directory string `json:"directory,omitempty"`
	// Hardware are the hardware addresses of interfaces, sorted.
	Hardware []string `json:"hardware,omitempty"`
	// Device: some interface belongs to a device of this machine. Without one this is a
	// container or a network namespace, which shares the other facts with its host.
	Device bool `json:"-"`
}

// anchor returns the fact that a clone lacks and that new interfaces leave as it is, or "". A container
// shares the firmware with its host, and a machine's disk is cloned with its file system.
func (f Facts) anchor(device bool) string {
	if device {
		return cmp.Or(f.ProductUUID, f.Serial)
	}
	return f.Directory
}

// NeedsHardware reports whether only its hardware addresses tell this machine from a clone.
func (f Facts) NeedsHardware() bool { return len(f.Hardware) > 0 && f.anchor(f.Device) == "" }

// Differs returns why now describes another machine than bound, or "".
func Differs(bound, now Facts) string {
	if a, b := bound.MachineID, now.MachineID; a != "" && b != "" && a != b {
		return fmt.Sprintf("machine id %s, not %s", b, a)
	}
	if a, b := bound.ProductUUID, now.ProductUUID; a != "" && b != "" && a != b {
		return fmt.Sprintf("product UUID %s, not %s", b, a)
	}
	if len(bound.Hardware) == 0 || len(now.Hardware) == 0 {
		return ""
	}
	if slices.ContainsFunc(now.Hardware, func(a string) bool { return slices.Contains(bound.Hardware, a) }) {
		return ""
	}
	if anchor := now.anchor(now.Device); anchor != "" && anchor == bound.anchor(now.Device) && bound.MachineID == now.MachineID {
		return "" // its interfaces were replaced
	}
	return fmt.Sprintf("hardware addresses %s, none of %s", strings.Join(now.Hardware, " "), strings.Join(bound.Hardware, " "))
}

// maxHardware bounds the hardware addresses that are remembered.
const maxHardware = 64

// Merge returns the facts to record after reading them again on the same machine. It keeps the
// addresses of interfaces that are gone, because they may come back.
func Merge(bound, now Facts) Facts {
	bound.MachineID, bound.ProductUUID = cmp.Or(now.MachineID, bound.MachineID), cmp.Or(now.ProductUUID, bound.ProductUUID)
	bound.Serial, bound.Directory = cmp.Or(now.Serial, bound.Serial), cmp.Or(now.Directory, bound.Directory)
	all := slices.Clone(now.Hardware)
	for _, a := range bound.Hardware {
		if len(all) < maxHardware && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	slices.Sort(all)
	bound.Hardware = all
	return bound
}
