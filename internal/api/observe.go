package api

import (
	"net/netip"
	"time"
)

// ObserveRequest makes a node probe an address every millisecond and record which machines reply.
type ObserveRequest struct {
	Address netip.Addr    `json:"address"`
	For     time.Duration `json:"for"`
	// Routed probes with echo requests, which can cross routers, instead of ARP.
	Routed bool `json:"routed,omitempty"`
}

// Observation is what a node saw on the network.
type Observation struct {
	// Gaps are the periods without a reply, longest first, at most ten.
	Gaps []float64 `json:"gaps_seconds"`
	// Silent is the time from the last reply to the end of the observation.
	Silent float64 `json:"silent_seconds,omitempty"`
	// Holders are the hardware addresses that answered, in order of appearance.
	Holders []string `json:"holders"`
	Asked   int      `json:"asked"`
	Answers int      `json:"answers"`
}
