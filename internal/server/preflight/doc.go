// Package preflight tests an address, a cloud setting or credentials on this machine before they are used. It needs
// no daemon and changes nothing, so init and join run the same tests as the daemon's commands and doctor.
package preflight
