// Package inplace has the decisions and the note with which an owner's daemon restarts without a move.
//
// Such a restart is a crash under a long lease. The owner raises the heartbeat timeout, lets the kernel carry its
// addresses to the end of that lease, and exits. The next process continues its incarnation, so the voters may
// elect it again while their promises run. DESIGN.md has the steps.
package inplace
