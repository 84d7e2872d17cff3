// Package check owns this node's health checks: it runs the check scripts and watches interfaces,
// processes and tracked files.
//
// It combines their results into faults and an effective priority, using keepalived's arithmetic.
// The [Report] is only input to the ownership policy. It never grants the right to own an address.
//
// Where it differs from keepalived (reference: keepalived 2.2.7, observed):
//
//   - A script that overruns its timeout has failed at that moment, not when it
//     is reaped. While it cannot be ended, each further interval is a failure.
//   - A run that timed out and that a tick has passed by is followed by the next
//     run as soon as it is gone, so that with timeout = interval (the default) a
//     hanging check fails once per interval rather than every other.
//   - A command that cannot be executed has failed. keepalived takes a missing
//     interpreter or a deleted script for success, for ever.
//   - The end of a script's output is kept and shown with the failure.
//   - enable_script_security is checked before each run, not only at load.
//   - Processes are also counted where the kernel does not tell of them, as in a
//     container. A path as their name is compared with the command line.
//   - A node is not ready before all its scripts have reported, weighted ones too,
//     so that addresses do not move twice when nodes start.
package check
