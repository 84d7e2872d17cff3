// Package iproute parses routes and rules in the syntax of ip-route(8) and ip-rule(8), with
// keepalived's extensions. It does not query the machine: the caller supplies the names of tables,
// realms and the like.
package iproute
