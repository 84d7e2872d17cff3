// Package pki derives a cluster's TLS credentials from its shared 32-byte secret. Every node
// derives the same certificate authority and issues its own short-lived certificate, so no node is
// special and no certificate has to be distributed. A Keyring holds several secrets during a
// rotation. External adds the operator's own PKI.
//
// Trust model: any holder of the secret is a member, as with corosync's authkey. A join token does
// not contain the secret. It pins the authority by hash, and the joining node exchanges it for the
// secret with a node whose certificate matches that pin.
package pki
