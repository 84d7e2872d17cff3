// Package diagnose is the daemon's side of raftvip doctor. Doctor asks the members and builds the report, and Alone
// does so without a daemon. Package doctor has the tests of a machine, and the judgement of their results.
//
// A new test that needs the daemon's state goes into SelfCheck.Facts if each node must run it, and otherwise into
// findings.go. Doctor also shows the problems of the status, so a problem with a code belongs in internal/api/verdict.
package diagnose
