package raftlog

import "testing"

func TestNilLoggerDiscards(t *testing.T) {
	log := New(nil)
	if log.Error("lost", "peer", "lb2"); log.IsDebug() {
		t.Error("a nil logger asks for Raft's messages")
	}
}
