// Package compat tests raftvip's two promises to its users: released interfaces keep working, and
// data written by an older version stays readable. It contains only tests.
//
// The files in testdata/surface list the released commands, flags, configuration keywords, routes,
// JSON fields, metrics, problem codes, alerts and message IDs. A test fails if an entry is gone;
// additions pass. At a release, add the new entries with:
//
//	go test ./internal/lab/compat -record
//
// Recording never removes a line. It does not find hidden commands and flags; add those by hand.
//
// The archives in testdata/written hold data directories and backups written by older binaries.
// At a release, add one of each kind with testdata/written/record.sh.
//
// The comparison of the Go API needs the git history, so it runs only with "-tags compat". So does
// the program of docs/dev/embedding.md, which is built in a module of its own.
package compat
