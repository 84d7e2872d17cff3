// Package quorum notices that the cluster has no leader, finds the missing voters, and logs and records the loss.
package quorum
