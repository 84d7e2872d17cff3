package register

import (
	"errors"
	"io/fs"
	"os"
	"reflect"

	"github.com/raftvip/raftvip/internal/script"
)

// Files that a driver uses if they exist and the configuration names no others.
const (
	DefaultKey         = "/etc/raftvip/register_key"
	DefaultKnownHosts  = "/etc/raftvip/register_known_hosts"
	DefaultCredentials = "/etc/raftvip/register_credentials"
)

// Local has this node's own settings for reaching a register. They come from the node's file, never
// from another member. The zero value selects the default files and the machine's role.
type Local struct {
	// Key and KnownHosts are the files with the private key and the pinned host keys for SSH.
	Key        string `json:"key,omitempty"`
	KnownHosts string `json:"known_hosts,omitempty"`
	// Dir is the node's data directory, or "". It has OwnKey and OwnKnownHosts.
	Dir string `json:"dir,omitempty"`
	// Credentials is the file with the credentials for a bucket.
	Credentials string `json:"credentials,omitempty"`
	// CA is the file with the authorities of a bucket's server, instead of the system's.
	CA string `json:"ca,omitempty"`
	// Endpoint replaces the provider's public server, and may receive this node's tokens.
	Endpoint string `json:"endpoint,omitempty"`
	// Metadata replaces the URL of the instance metadata service.
	Metadata string `json:"metadata,omitempty"`
	// Driver replaces the bundled driver program.
	Driver string `json:"-"`
	// Commands has the command for each exec:NAME.
	Commands map[string]script.Command `json:"-"`
}

// Equal reports whether both have the same settings. If not, a reload must replace the Client.
func (l Local) Equal(other Local) bool { return reflect.DeepEqual(l, other) }

// CredentialsFile returns the file with a bucket's credentials, or "" for the machine's role.
func (l Local) CredentialsFile() string {
	if l.Credentials != "" {
		return l.Credentials
	}
	if _, err := os.Lstat(DefaultCredentials); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return DefaultCredentials
}
