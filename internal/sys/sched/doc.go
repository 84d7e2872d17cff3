// Package sched sets the scheduling priority of the daemon's process and locks its memory. Both are
// off unless environment variables enable them; the systemd unit enables the priority. The garbage
// collector is tuned with Go's own GOGC and GOMEMLIMIT.
package sched
