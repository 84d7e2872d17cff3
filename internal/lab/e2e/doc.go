// Package e2e runs clusters of the real program in the namespaces of a netlab.Lab, with the
// commands that an operator types. Its tests are the product's acceptance tests. The demonstration
// uses it too, so only its test files import package testing.
//
// The tests need root and RAFTVIP_NETNS=1. They build the program themselves:
// RAFTVIP_E2E_RACE=1 builds it with the race detector, RAFTVIP_BINARY names one
// that is built already.
package e2e
