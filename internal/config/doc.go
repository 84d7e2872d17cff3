// Package config owns one node's typed configuration, which it builds from the syntax tree of a
// keepalived file.
//
// [Load] fills in the defaults and validates the result. It returns a [Diagnostic] with file and
// line for every setting that is wrong or has no effect. Checks against the machine (users,
// scripts, interfaces) go through [Options].
//
// Each supported keyword is declared once, in the keywords function of its block (see declare.go).
package config
