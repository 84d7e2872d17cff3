package pki

import (
	"cmp"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// SecretSize is the size of a cluster secret in bytes.
const SecretSize = 32

// A Secret is the cluster secret. It has no String method on purpose: printing
// one shows nothing.
type Secret struct {
	key [SecretSize]byte
	// generation counts the rotations before this secret. A cluster's ID is derived from its
	// first secret, so later ones carry it in cluster.
	generation uint64
	cluster    string
}

// NewSecret returns a random secret.
func NewSecret() Secret {
	var s Secret
	rand.Read(s.key[:]) // never fails: crypto/rand.Read
	return s
}

// Next returns a random secret that follows this one in the same cluster.
func (s Secret) Next() Secret {
	next := NewSecret()
	next.generation, next.cluster = s.generation+1, s.ClusterID()
	return next
}

// Generation is the number of rotations that led to this secret.
func (s Secret) Generation() uint64 { return s.generation }

// Fingerprint names the secret in 16 hexadecimal digits that tell nothing about it.
func (s Secret) Fingerprint() string { return hex.EncodeToString(s.derive("fingerprint", 8)) }

// Format prints a placeholder, so that no log line or error can hold the secret.
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[secret]") }

// Text returns the secret in file format: 64 hexadecimal digits, prefixed with
// "CLUSTER.GENERATION." if the secret results from a rotation.
func (s Secret) Text() string {
	if s.generation == 0 {
		return hex.EncodeToString(s.key[:])
	}
	return fmt.Sprintf("%s.%d.%x", s.cluster, s.generation, s.key)
}

var rotatedSecret = regexp.MustCompile(`^([0-9a-f]{16})\.([1-9][0-9]{0,17})\.(.*)$`)

// ParseSecret reads the text form; white space around it is ignored.
func ParseSecret(text string) (Secret, error) {
	var s Secret
	text = strings.TrimSpace(text)
	if m := rotatedSecret.FindStringSubmatch(text); m != nil {
		s.generation, _ = strconv.ParseUint(m[2], 10, 64) // 18 digits fit
		s.cluster, text = m[1], m[3]
	}
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != SecretSize {
		return Secret{}, ErrNoSecret
	}
	copy(s.key[:], b)
	return s, nil
}

// ErrNoSecret is returned for a text that is not the form of a secret.
var ErrNoSecret = fmt.Errorf("not a cluster secret: must be %d hexadecimal digits", 2*SecretSize)

// ErrOpenPermissions is returned for a secret file that others may read.
var ErrOpenPermissions = errors.New("the file is accessible to users other than its owner")

// readPrivate reads a file that only its owner may read; what names its content in errors.
func readPrivate(what, path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("read %s %s (mode %04o): %w", what, path, info.Mode().Perm(), ErrOpenPermissions)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	return b, nil
}

// ReadSecretFile reads a secret file, which only its owner may read.
func ReadSecretFile(path string) (Secret, error) {
	b, err := readPrivate("cluster secret", path)
	if err != nil {
		return Secret{}, err
	}
	s, err := ParseSecret(string(b))
	if err != nil {
		return Secret{}, fmt.Errorf("read cluster secret %s: %w", path, err)
	}
	return s, nil
}

// WriteSecretFile makes a new secret file, readable by its owner only. It fails
// with an error matching fs.ErrExist if the file is there already.
func WriteSecretFile(path string, s Secret) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	_, err = f.WriteString(s.Text() + "\n")
	if err := cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	return nil
}

// derive returns n bytes that belong to the secret and to purpose (RFC 5869).
func (s Secret) derive(purpose string, n int) []byte {
	b, err := hkdf.Key(sha256.New, s.key[:], nil, "raftvip "+purpose+" v1", n)
	if err != nil {
		// Only a length over 255 hashes can fail.
		panic("pki: " + err.Error())
	}
	return b
}

// ClusterID names the cluster that has this secret: 16 hexadecimal digits that
// tell nothing about the secret.
func (s Secret) ClusterID() string {
	if s.generation > 0 {
		return s.cluster
	}
	return hex.EncodeToString(s.derive("cluster id", 8))
}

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
