package pki

import (
	"fmt"
	"slices"
	"strings"
)

// maxStaged limits the secrets that failed rotations can leave in a keyring.
const maxStaged = 8

// A Keyring is the secrets of one node. It has more than one only around a rotation. Its
// methods return a changed copy.
type Keyring struct {
	// Primary signs this node's certificate.
	Primary Secret
	// Others are accepted from peers as well: the next secret, or the previous one.
	Others []Secret
}

func (k Keyring) all() []Secret { return append([]Secret{k.Primary}, k.Others...) }

// Derive returns a key for a purpose from each secret, that of the primary first.
func (k Keyring) Derive(purpose string) (keys [][]byte) {
	for _, s := range k.all() {
		keys = append(keys, s.derive(purpose, 32))
	}
	return keys
}

// Equal tells whether both have the same secrets in the same roles.
func (k Keyring) Equal(o Keyring) bool { return slices.Equal(k.all(), o.all()) }

// Find returns the secret with a fingerprint.
func (k Keyring) Find(fingerprint string) (Secret, bool) {
	for _, s := range k.all() {
		if s.Fingerprint() == fingerprint {
			return s, true
		}
	}
	return Secret{}, false
}

// HasOld tells whether a secret is still accepted that the primary one has replaced.
func (k Keyring) HasOld() bool { return slices.ContainsFunc(k.Others, k.replaced) }

func (k Keyring) replaced(s Secret) bool { return s.generation <= k.Primary.generation }

// Stage adds a secret that may become the primary one. It fails unless the secret is of the
// same cluster and the next generation. Secrets staged earlier stay: the request of a deposed
// leader may arrive after that of its successor.
func (k Keyring) Stage(next Secret) (Keyring, error) {
	if next.ClusterID() != k.Primary.ClusterID() || next.generation != k.Primary.generation+1 {
		return k, fmt.Errorf("secret %d of cluster %s does not follow secret %d of cluster %s",
			next.generation, next.ClusterID(), k.Primary.generation, k.Primary.ClusterID())
	}
	if !slices.Contains(k.Others, next) {
		k.Others = append(slices.Clone(k.Others), next)
		k.Others = k.Others[max(len(k.Others)-maxStaged, 0):]
	}
	return k, nil
}

// Use makes the secret with a fingerprint the primary one, and drops those that it replaces
// unless keepOld is set. An unknown or older fingerprint changes nothing, since a node goes
// through old states again when it starts.
func (k Keyring) Use(fingerprint string, keepOld bool) Keyring {
	s, ok := k.Find(fingerprint)
	if !ok || s.generation < k.Primary.generation {
		return k
	}
	next := Keyring{Primary: s}
	next.Others = slices.DeleteFunc(k.all(), func(o Secret) bool { return o == s || !keepOld && next.replaced(o) })
	return next
}

// Text returns the keyring in file format: one secret per line, the primary first.
func (k Keyring) Text() string {
	var b strings.Builder
	for _, s := range k.all() {
		b.WriteString(s.Text() + "\n")
	}
	return b.String()
}

// ReadKeyring reads a file with the text of a keyring, which only its owner may read.
func ReadKeyring(path string) (Keyring, error) {
	b, err := readPrivate("cluster secret", path)
	if err != nil {
		return Keyring{}, err
	}
	var all []Secret
	for line := range strings.SplitSeq(strings.TrimSpace(string(b)), "\n") {
		s, err := ParseSecret(line)
		if err != nil {
			return Keyring{}, fmt.Errorf("read cluster secret %s: %w", path, err)
		}
		all = append(all, s)
	}
	return Keyring{Primary: all[0], Others: all[1:]}, nil
}
