// Package vmac owns network interfaces with a virtual MAC address: macvlans that exchange
// nothing with their siblings (private mode), marked as raftvip's, with the kernel's
// settings that they need. Nothing here puts an address on one.
package vmac
