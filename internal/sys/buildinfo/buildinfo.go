// Package buildinfo has the version that the programs report.
package buildinfo

import "runtime/debug"

// Version is in the source, so that every way to build has it. The Makefile reads it for the packages.
// A release candidate has "-rc.N". Between two releases or candidates, it is the next one's version with "-dev".
const Version = "1.3.0-dev"

// commit is set by the Makefile, which builds without Go's own record of the checkout.
var commit string

// Commit returns the commit that the program was built from, or "" if that is not known.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok && commit == "" {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value[:min(len(s.Value), 9)]
			}
		}
	}
	return commit
}
