// Package buildinfo determines the version that a program reports.
package buildinfo

import "runtime/debug"

// Unknown is the version of a program that was built without version information.
const Unknown = "devel"

// Version returns linked, the version that "make build" sets with the linker. If the linker set
// none, as with "go install", it returns the module version that Go recorded in the program.
func Version(linked string) string {
	info, _ := debug.ReadBuildInfo() // nil if there is none
	return choose(linked, info)
}

func choose(linked string, info *debug.BuildInfo) string {
	if linked != Unknown || info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return linked
	}
	return info.Main.Version
}
