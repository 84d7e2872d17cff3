package vrrpcompat

// An Action is a request from a [Machine] to its caller. The caller must complete the actions in
// order. The only actions are SendAdvertisement, BecomeMaster, BecomeBackup and Announce.
type Action interface{ action() }

// SendAdvertisement asks the caller to send an advertisement with this priority.
type SendAdvertisement struct{ Priority uint8 }

// BecomeMaster asks the caller to add the virtual addresses and announce them.
type BecomeMaster struct{ Reason string }

// BecomeBackup asks the caller to remove the virtual addresses. A machine also returns it when it
// starts as Backup, and when a master is shut down and goes to Initialize.
type BecomeBackup struct{ Reason string }

// Announce asks a master's caller to announce the addresses again (gratuitous ARP, unsolicited
// neighbour advertisement), because another router claimed them.
type Announce struct{}

func (SendAdvertisement) action() {}
func (BecomeMaster) action()      {}
func (BecomeBackup) action()      {}
func (Announce) action()          {}
