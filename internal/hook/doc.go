// Package hook owns the notifications about this node's state: notify_* commands
// (keepalived.conf(5)), FIFOs and mail. No hook, and no failure of a hook, affects which node owns
// an address.
//
// Hooks follow the current state, not a queue of events. The commands of the current state are
// retried until they run to completion, also after a restart. A state that ends before its commands
// start is skipped. docs/hooks.md lists the guarantees for operators.
package hook
