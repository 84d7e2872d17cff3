// Package health owns the health report that each node sends to the leader.
//
// It turns the reports into candidates for the ownership policy and into problems for operators.
// Reports are advisory: a report, true or false, can start or prevent a leadership transfer, but
// never installs an address.
package health
