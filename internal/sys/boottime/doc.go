// Package boottime reads the clock that measures leases: the time since boot, including suspend. A
// reading is a time.Duration. It has no meaning on another machine and is never stored or sent.
package boottime
