// Package traces holds only tests: the scripts in testdata, which show the protocol step by step.
//
// A script runs whole daemons in virtual time. Its lines are:
//
//	# text          a comment
//	> COMMAND       a command
//	    n1: EVENT   what a node did during that command; the test compares these lines
//
// The commands are:
//
//	cluster PRIORITY...     start n1, n2 and so on with one address, and let them settle
//	pair PRIORITY PRIORITY  the same with a register as the tie-breaker
//	isolate NODE            drop all of its packets
//	power-off NODE          cut its power
//	power-on NODE           boot it
//	restart NODE            the first half of "systemctl restart"
//	start NODE              the second half
//	transfer NODE NODE      run "raftvip transfer" on the first node, with the second as its target
//	until NODE: EVENT       let time pass until that event
//	wait DURATION           let time pass
//
// Every packet takes the same time. Events of one instant are sorted by node.
//
// After a change of the protocol, rewrite the events and read the diff:
//
//	go test ./internal/daemon/traces -update
package traces
