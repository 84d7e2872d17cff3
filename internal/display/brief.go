package display

import "net/netip"

// OneLine makes an error safe to display, because it may hold text from another machine.
func OneLine(err error) string { return Clean(err.Error()) }

// maxAddresses is how many addresses a sentence names.
const maxAddresses = 5

// SomeOf names the first maxAddresses of the addresses.
func SomeOf(all []netip.Addr) string {
	if len(all) > maxAddresses {
		return Join(all[:maxAddresses], ", ") + ", ..."
	}
	return Join(all, ", ")
}
