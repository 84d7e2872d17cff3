//go:build linux

package vrrpnet

import "github.com/raftvip/raftvip/internal/sys/vmac"

// ErrVMACTaken reports that an interface which raftvip did not create already has the name or the
// address of a virtual MAC interface. [Open] wraps it. It is not marked as deprecated, because
// other modules cannot import the internal package that now defines it.
var ErrVMACTaken = vmac.ErrTaken
