package pki

import (
	"cmp"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"sync"
	"time"
)

// Application protocols (ALPN) that share the one TCP port.
const (
	ProtoBeat = "raftvip-beat/1"
	// ProtoGroups carries the Raft messages of all groups in one connection.
	ProtoGroups = "raftvip-groups/1"
	ProtoAPI    = "raftvip-api/1"
	ProtoJoin   = "raftvip-join/1"
)

const (
	// A certificate is good for a day and is renewed halfway. It also reaches a
	// day back: ownership never depends on wall clocks, so a node whose clock is
	// some hours off must stay in the cluster (and is warned about) rather than
	// be cut off from it.
	certBefore = 24 * time.Hour
	certAfter  = 48 * time.Hour
	certRenew  = 12 * time.Hour
)

// Errors that a failed handshake can match.
var (
	// ErrOtherCluster means that another authority signed the peer's certificate.
	ErrOtherCluster = errors.New("belongs to another cluster")
	// ErrOtherSecret means that the certificate names this cluster but none of this node's secrets
	// signed it.
	ErrOtherSecret = errors.New("has another secret of this cluster: one of the two secrets is from before a rotation")
	// ErrClock: the peer's certificate is not valid now by this node's clock.
	ErrClock = errors.New("clocks differ too much")
	// ErrNoCertificate: the peer showed no usable certificate.
	ErrNoCertificate = errors.New("showed no node certificate")
)

// An Authority is a cluster's certificate authority. All nodes with the same
// secret have the same one.
type Authority struct {
	clusterID string
	key       ed25519.PrivateKey
	cert      *x509.Certificate
	pin       Pin
}

// A Pin is the hash of an authority's public key.
type Pin [sha256.Size]byte

// NewAuthority derives the authority of the cluster with this secret.
func NewAuthority(s Secret) (*Authority, error) {
	key := ed25519.NewKeyFromSeed(s.derive("certificate authority", ed25519.SeedSize))
	id := s.ClusterID()
	// Every field is fixed, and so is an Ed25519 signature: all nodes make the
	// same bytes.
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "raftvip cluster " + id},
		NotBefore:             time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:              time.Date(2199, 1, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("derive certificate authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("derive certificate authority: %w", err)
	}
	return &Authority{clusterID: id, key: key, cert: cert, pin: pinOf(cert)}, nil
}

func pinOf(cert *x509.Certificate) Pin { return sha256.Sum256(cert.RawSubjectPublicKeyInfo) }

// ServerNames returns the names by which a TLS client selects this cluster (SNI, RFC 6066, 3). A
// member uses the cluster ID. A joining node uses a name derived from its token's pin.
func (a *Authority) ServerNames() []string { return []string{a.clusterID, a.pin.serverName()} }

func (p Pin) serverName() string { return "join-" + hex.EncodeToString(p[:8]) }

// ClusterID names the cluster.
func (a *Authority) ClusterID() string { return a.clusterID }

// Pin returns the hash of the authority's public key, which join tokens carry.
func (a *Authority) Pin() Pin { return a.pin }

// URI schemes by which a certificate states its process incarnation (run) and the latest recovery
// generation (epoch) that the process knows.
const (
	runScheme   = "raftvip-run"
	epochScheme = "raftvip-epoch"
)

// mint issues a certificate with the node's ID and, unless empty, its run and epoch. It uses the
// key of external, or a new key if external is nil.
func (a *Authority) mint(nodeID, run, epoch string, external *External, now time.Time) (*tls.Certificate, error) {
	var key crypto.Signer
	var rest [][]byte
	var err error
	if external != nil {
		key, rest = external.cert.PrivateKey.(crypto.Signer), external.cert.Certificate
	} else if _, key, err = ed25519.GenerateKey(rand.Reader); err != nil {
		return nil, fmt.Errorf("create certificate: %w", err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("create certificate: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: nodeID, OrganizationalUnit: []string{a.clusterID}},
		NotBefore:    now.Add(-certBefore),
		NotAfter:     now.Add(certAfter),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for scheme, text := range map[string]string{runScheme: run, epochScheme: epoch} {
		if text != "" {
			template.URIs = append(template.URIs, &url.URL{Scheme: scheme, Opaque: text})
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("create certificate: %w", err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der, a.cert.Raw}, rest...), PrivateKey: key}, nil
}

// Credentials hold a node's self-renewing certificate and the rules for verifying its peers.
type Credentials struct {
	clusterID string
	nodeID    string
	now       func() time.Time
	// Heard, if not nil, is called with the recovery generation (epoch) in each certificate of this
	// cluster that a peer presents, before the peer is authorized. Set it before the first
	// connection.
	Heard func(nodeID, epoch string)

	mu        sync.Mutex
	authority *Authority
	accepted  []*x509.Certificate // of the authority and the others in the keyring
	external  *External
	revision  uint64
	run       string
	epoch     string
	cert      *tls.Certificate
	renewAt   time.Time
}

// NewCredentials returns the credentials of a node. now is the wall clock; nil
// means time.Now.
func NewCredentials(a *Authority, nodeID string, now func() time.Time) *Credentials {
	if now == nil {
		now = time.Now
	}
	return &Credentials{clusterID: a.clusterID, authority: a, accepted: []*x509.Certificate{a.cert}, nodeID: nodeID, now: now}
}

// SetKeyring makes later handshakes use the keyring's primary secret and accept all its secrets.
func (c *Credentials) SetKeyring(k Keyring) error {
	var primary *Authority
	var accepted []*x509.Certificate
	for _, s := range k.all() {
		a, err := NewAuthority(s)
		if err != nil {
			return err
		}
		primary, accepted = cmp.Or(primary, a), append(accepted, a.cert)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.authority, c.accepted, c.cert = primary, accepted, nil
	c.revision++
	return nil
}

// SetExternal makes later handshakes present and require the operator's certificates.
func (c *Credentials) SetExternal(e *External) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.external, c.cert = e, nil
	c.revision++
}

// External returns the last argument of SetExternal, or nil.
func (c *Credentials) External() *External {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.external
}

// Revision changes whenever Accepts may give another answer.
func (c *Credentials) Revision() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revision
}

// ServerNames returns the server names of the current authority.
func (c *Credentials) ServerNames() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.authority.ServerNames()
}

// SetRun sets the process incarnation that later certificates state. It may contain letters, digits
// and dots.
func (c *Credentials) SetRun(run string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run, c.cert = run, nil
}

// SetEpoch sets the latest known recovery generation, which later certificates state. It may
// contain letters, digits and dots.
func (c *Credentials) SetEpoch(epoch string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.epoch, c.cert = epoch, nil
}

// PeerRun returns what the peer of an established connection has set by SetRun, or "".
func PeerRun(cs tls.ConnectionState) string { return uriOf(cs, runScheme) }

func uriOf(cs tls.ConnectionState, scheme string) string {
	if len(cs.PeerCertificates) == 0 {
		return ""
	}
	for _, u := range cs.PeerCertificates[0].URIs {
		if u.Scheme == scheme {
			return u.Opaque
		}
	}
	return ""
}

func (c *Credentials) certificate() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Round drops the monotonic reading, which hides steps of the wall clock. A clock that was set
	// back by more than the renewal time also causes a renewal; otherwise the certificate would
	// stay dated in the future.
	now := c.now().Round(0)
	if c.cert != nil && now.Before(c.renewAt) && c.renewAt.Sub(now) <= certRenew {
		return c.cert, nil
	}
	cert, err := c.authority.mint(c.nodeID, c.run, c.epoch, c.external, now)
	if err != nil {
		return nil, err
	}
	c.cert, c.renewAt = cert, now.Add(certRenew)
	return cert, nil
}

// Server returns the TLS configuration of the listening side. authorize is asked
// for every connection with the negotiated protocol and the peer's node ID, which
// is empty for ProtoJoin; an error refuses the connection.
func (c *Credentials) Server(authorize func(proto, nodeID string) error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{ProtoGroups, ProtoBeat, ProtoAPI, ProtoJoin},
		ClientAuth: tls.RequestClientCert,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.certificate()
		},
		// Session tickets would let a removed node skip authorization.
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol == ProtoJoin {
				if err := c.External().verifyNewcomer(cs.PeerCertificates, c.now()); err != nil {
					return err
				}
				return authorize(ProtoJoin, "")
			}
			if cs.NegotiatedProtocol == "" {
				return errors.New("peer speaks none of raftvip's protocols")
			}
			id, err := c.verify(cs)
			if err != nil {
				return err
			}
			return authorize(cs.NegotiatedProtocol, id)
		},
	}
}

// Client returns the TLS configuration of the dialling side for one protocol.
// expect, if not empty, is the node ID that must answer.
func (c *Credentials) Client(proto, expect string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{proto},
		// VerifyConnection checks the chain against the cluster's authority, not this name. The
		// name only selects the cluster, because one port may serve several.
		ServerName:         c.clusterID,
		InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return c.certificate()
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			id, err := c.verify(cs)
			if err != nil {
				return err
			}
			if expect != "" && id != expect {
				return &WrongNodeError{Want: expect, Got: id}
			}
			if cs.NegotiatedProtocol != proto {
				return fmt.Errorf("peer does not speak %s", proto)
			}
			return nil
		},
	}
}

// WrongNodeError says that another node than the expected one answered.
type WrongNodeError struct{ Want, Got string }

func (e *WrongNodeError) Error() string {
	return fmt.Sprintf("node %s answered where %s was expected", e.Got, e.Want)
}

// verify returns the node ID in the peer's certificate if the authority signed it.
func (c *Credentials) verify(cs tls.ConnectionState) (string, error) {
	id, err := c.verifyAt(cs, c.now())
	// The secret alone is enough to announce a recovery. A cluster recovered without the operator's
	// certificates must still fence out its old members, or both would serve the addresses.
	if (err == nil || errors.Is(err, ErrExternal)) && c.Heard != nil {
		c.Heard(id, uriOf(cs, epochScheme))
	}
	return id, err
}

// Accepts reports whether a member's handshake from the time made would pass with the current
// secrets and authorities.
func (c *Credentials) Accepts(cs tls.ConnectionState, made time.Time) bool {
	_, err := c.verifyAt(cs, made)
	return err == nil
}

func (c *Credentials) verifyAt(cs tls.ConnectionState, now time.Time) (string, error) {
	c.mu.Lock()
	accepted, external := c.accepted, c.external
	c.mu.Unlock()
	id, err := verifyChain(cs, accepted, now)
	if errors.Is(err, ErrOtherCluster) && slices.Contains(cs.PeerCertificates[0].Subject.OrganizationalUnit, c.clusterID) {
		return "", ErrOtherSecret
	}
	if err != nil {
		return "", err
	}
	return id, external.verifyMember(cs.PeerCertificates, now)
}

func verifyChain(cs tls.ConnectionState, accepted []*x509.Certificate, now time.Time) (string, error) {
	if len(cs.PeerCertificates) == 0 {
		return "", ErrNoCertificate
	}
	leaf := cs.PeerCertificates[0]
	roots := x509.NewCertPool()
	for _, root := range accepted {
		// The authority's dates are arbitrary, and machines without a hardware clock start before them.
		timeless := *root
		timeless.NotBefore, timeless.NotAfter = now, now
		roots.AddCert(&timeless)
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "", fmt.Errorf("%w: the peer's certificate was made about %s, this node's clock says %s", ErrClock,
			leaf.NotBefore.Add(certBefore).UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case err != nil:
		if len(cs.PeerCertificates) > 1 && !slices.ContainsFunc(accepted, cs.PeerCertificates[1].Equal) {
			return "", ErrOtherCluster
		}
		return "", fmt.Errorf("%w: %w", ErrOtherCluster, err)
	case leaf.Subject.CommonName == "":
		return "", ErrNoCertificate
	}
	return leaf.Subject.CommonName, nil
}

// PeerID returns the node ID of an established connection of
// ProtoGroups, ProtoBeat or ProtoAPI, or "".
func PeerID(cs tls.ConnectionState) string {
	if len(cs.PeerCertificates) == 0 {
		return ""
	}
	return cs.PeerCertificates[0].Subject.CommonName
}

// JoinClient returns the TLS configuration with which a newcomer, who has no
// certificate yet, reaches a member: the authority must have the pinned key.
// The peer's node ID is not checked. external may be nil.
func JoinClient(pin Pin, external *External, now func() time.Time) *tls.Config {
	if now == nil {
		now = time.Now
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{ProtoJoin},
		ServerName:         pin.serverName(),
		InsecureSkipVerify: true, // VerifyConnection checks the pinned key instead
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if external == nil {
				return &tls.Certificate{}, nil
			}
			return &external.cert, nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) < 2 {
				return ErrNoCertificate
			}
			root := cs.PeerCertificates[1]
			if pinOf(root) != pin {
				return ErrOtherCluster
			}
			if _, err := verifyChain(cs, []*x509.Certificate{root}, now()); err != nil {
				return err
			}
			return external.verifyMember(cs.PeerCertificates, now())
		},
	}
}
