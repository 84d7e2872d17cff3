package config

import "slices"

// A Stage is a step of a migration from or to keepalived. It changes how instances without a vrrp
// line are read, so that keepalived's file needs no edit. The zero Stage changes nothing.
type Stage string

const (
	// StageDone speaks no VRRP.
	StageDone Stage = "done"
	// StageBeside reads the instances as "vrrp hybrid".
	StageBeside Stage = "beside"
	// StageTakeOver is StageBeside, and preempts keepalived whatever the priorities are.
	StageTakeOver Stage = "take-over"
	// StageHandBack is StageBeside, and lets keepalived preempt.
	StageHandBack Stage = "hand-back"
	// StageExpect prepares for the start of a keepalived on the same machine, and StageLeft leaves the instances to it.
	// No file is read at these stages.
	StageExpect Stage = "expect"
	StageLeft   Stage = "left"
)

// SpeaksVRRP reports whether the stage turns VRRP on.
func (s Stage) SpeaksVRRP() bool {
	return slices.Contains([]Stage{StageBeside, StageTakeOver, StageHandBack}, s)
}

// Staged reports whether a Stage applies to an instance.
func (c *Config) Staged(in *Instance) bool {
	_, written := c.Written["vrrp_instance "+in.Name+"/vrrp"]
	return !written
}

// applyStage overrides the priorities. It runs last, so that diagnostics describe the file.
func (l *loader) applyStage() {
	l.cfg.Stage = l.opt.Stage
	for _, in := range l.cfg.Instances {
		switch {
		case !l.cfg.Staged(in):
		case l.opt.Stage == StageTakeOver:
			in.Priority, in.NoPreempt, in.PreemptDelay = 254, false, 0
		case l.opt.Stage == StageHandBack:
			in.Priority = 1
		}
	}
}
