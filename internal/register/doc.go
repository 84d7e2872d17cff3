// Package register gives a pair of nodes write-once cells in a store outside both of them.
//
// A cell is created if it is absent, and read. It is never overwritten, and only the cells of
// tests, below scratch/, are deleted. The daemon uses a Client, which passes each request to a driver
// process, because a mount can hang and because the daemon links no ssh or cloud library. A driver
// implements Store and calls Serve.
package register
