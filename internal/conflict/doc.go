// Package conflict detects other machines that use an address of this node, and has a virtual address defended.
//
// A Detector listens to the LAN, and keeps its claims in a record, which is pure. InUse probes an address before the
// cluster takes it. The package only reports: it cannot move an address. Whether a claim is a problem is a rule in
// internal/api/verdict.
package conflict
