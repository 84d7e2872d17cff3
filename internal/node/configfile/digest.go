package configfile

import (
	"crypto/sha256"
	"fmt"
)

// Digest identifies the text of the configuration in force, with its includes.
func (f *File) Digest() string {
	_, read := f.Snapshot()
	return read.digest()
}

// Digest is File.Digest once the reading is in force.
func (r Reading) Digest() string { return r.of.digest() }

func (s Snapshot) digest() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q", s.Path, s.Files))) // fmt sorts a map
}
