package api

// PathRotate replaces the cluster secret.
const PathRotate = PathLeader + "secret-rotate"

// A RotateRequest asks for a new cluster secret.
type RotateRequest struct {
	// Force confirms that the nodes lost in a recovery will never run again with their data directories.
	Force bool `json:"force,omitempty"`
}

// Rotated says that every member uses a new secret and refuses the old one.
type Rotated struct {
	// Fingerprint identifies the new secret without revealing it.
	Fingerprint string `json:"fingerprint"`
	// SecretFile is the secret_file of the node that received the request, or "". That file is now
	// out of date.
	SecretFile string `json:"secret_file,omitempty"`
}
