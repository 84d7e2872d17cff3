// Package buildinfo has the version that the programs report.
package buildinfo

// Version is in the source, so that every way to build has it. The Makefile reads it for the packages.
// Between two releases it is the next number with "-dev".
const Version = "0.5.0-dev"
