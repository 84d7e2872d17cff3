// Package driver implements the driver's side of the announcer protocol. It reads the daemon's
// requests, tracks each group's lease and writes the answers. The caller supplies the code that
// acts on a request.
package driver
