// Package trial injects one fault into a product on a lab network, and records what a client saw.
// The product is raftvip or the installed keepalived. Faults and judgements are the same for both,
// so their results can be compared.
//
//   - [Product] says what to run and how it is configured: [Raftvip], [Keepalived].
//   - [Rig] is one product running in a lab under observation.
//   - [Fault] is something done to the node that owns the addresses.
//   - [Rig.Try] runs one fault from a settled state back to a settled state and
//     returns a [Result].
//
// It is used by the fault matrix (internal/lab/cmd/chaos) and by the benchmark
// (internal/lab/cmd/bench). Nothing here needs package testing.
package trial
