package state

import "slices"

// maxFingerprint limits the length of a secret's fingerprint in bytes.
const maxFingerprint = 64

// A SecretRecord says which cluster secret is in use. It is zero before the first rotation.
// The secret itself is never in the log.
type SecretRecord struct {
	Fingerprint string `json:"fingerprint"`
	// Rotating is set while some member may still use the previous secret. All members accept both
	// secrets during that time.
	Rotating bool `json:"rotating,omitempty"`
}

// A RotateCommand switches all members to a new secret.
type RotateCommand struct {
	// From is the fingerprint in the state that the proposer saw. To is the fingerprint of the new
	// secret.
	From string `json:"from,omitempty"`
	To   string `json:"to"`
	// Nodes are the IDs of the members that have the new secret on their disks.
	Nodes []string `json:"nodes"`
}

// refuseRotating returns a refusal while a secret rotation is in progress, and otherwise nil.
func (s *State) refuseRotating() error {
	if !s.Secret.Rotating {
		return nil
	}
	return Refuse(CodeNotReady, `"raftvip status" says what the rotation waits for`, "the cluster secret is being rotated")
}

func (s *State) rotate(r RotateCommand) error {
	if err := s.refuseRotating(); err != nil {
		return err
	}
	if r.To == "" || len(r.To) > maxFingerprint {
		return Refuse(CodeBadRequest, "", "fingerprint of the secret: must be 1 to %d bytes", maxFingerprint)
	}
	if r.From != s.Secret.Fingerprint {
		return Refuse(CodeMoved, "try again", "the secret was rotated meanwhile")
	}
	for _, n := range s.SortedNodes() {
		if !slices.Contains(r.Nodes, n.ID) {
			return Refuse(CodeMoved, "try again", "%s has joined meanwhile, and does not have the new secret", n.Name)
		}
	}
	s.Secret = SecretRecord{Fingerprint: r.To, Rotating: true}
	clear(s.Tokens) // they pin the authority of the previous secret
	return nil
}

// retire completes the rotation to the secret with this fingerprint.
func (s *State) retire(fingerprint string) error {
	if fingerprint != s.Secret.Fingerprint {
		return Refuse(CodeMoved, "", "the secret was rotated meanwhile")
	}
	s.Secret.Rotating = false
	return nil
}
