// Package script runs external commands for checks, hooks and announcers.
//
// It decides which user a command runs as, and whether a user other than root could change a
// command that root runs. An [Executor] forks each command, or passes it to the script service if
// the daemon runs in a sandbox.
package script
