// Package archtest has only tests. They enforce the import rules of ARCHITECTURE.md, each with its
// reason.
package archtest
