package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// ErrExternal means that a peer has no valid certificate from the operator's authority.
var ErrExternal = errors.New("showed no certificate that the ca of the tls block accepts")

// External holds a node's credentials in the operator's own PKI. A nil *External presents and
// requires nothing.
//
// These credentials add to the cluster secret rather than replace it, because only a certificate
// that the process issues itself can state its run and epoch. That certificate uses the key of the
// operator's certificate, which follows it in the chain, so one handshake proves both.
type External struct {
	cert  tls.Certificate
	chain []*x509.Certificate
	roots *x509.CertPool // nil: nothing is demanded of peers
	// first is the certificate whose expiry ends the credentials: this node's, or an authority's.
	first *x509.Certificate
}

// LoadExternal reads PEM files. caFile has the authorities that must have signed the peers'
// certificates, and may be "". certFile has this node's certificate followed by its intermediates.
// Only its owner may have access to keyFile. If certFile is "", LoadExternal returns nil.
func LoadExternal(caFile, certFile, keyFile string) (*External, error) {
	if certFile == "" {
		return nil, nil
	}
	certPEM, err := os.ReadFile(certFile)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	keyPEM, err := readPrivate("private key", keyFile)
	if err != nil {
		return nil, err
	}
	e := &External{}
	if e.cert, err = tls.X509KeyPair(certPEM, keyPEM); err != nil {
		return nil, fmt.Errorf("read certificate %s with key %s: %w", certFile, keyFile, err)
	}
	if e.chain, err = x509.ParseCertificates(bytes.Join(e.cert.Certificate, nil)); err != nil {
		return nil, fmt.Errorf("read certificate %s: %w", certFile, err)
	}
	e.first = slices.MinFunc(e.chain, byExpiry)
	if caFile == "" {
		return e, nil
	}
	caPEM, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("read certificate authority: %w", err)
	}
	authorities := parseAuthorities(caPEM)
	if len(authorities) == 0 {
		return nil, fmt.Errorf("read certificate authority: %s has no PEM certificate", caFile)
	}
	e.roots, e.first = x509.NewCertPool(), firstToExpire(e.chain, authorities)
	for _, ca := range authorities {
		e.roots.AddCert(ca)
	}
	return e, nil
}

// parseAuthorities skips what is no certificate, as x509.CertPool does.
func parseAuthorities(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			all = append(all, c)
		}
	}
	return all
}

// Check says why peers with the same authorities would refuse this certificate from the node
// of that name, or returns nil.
func (e *External) Check(name string, now time.Time) error {
	if e == nil {
		return nil
	}
	if e.demands() {
		if err := e.verifyChain(e.chain, now); err != nil {
			return err
		}
	}
	return checkName(e.chain[0], name)
}

// Expires is when the first certificate of this node's chain ends, including its authority; zero if there is none.
func (e *External) Expires() time.Time {
	if e == nil {
		return time.Time{}
	}
	return e.first.NotAfter
}

// Equal reports whether both present and require the same certificates.
func (e *External) Equal(o *External) bool {
	if e == nil || o == nil {
		return e == o
	}
	return slices.EqualFunc(e.chain, o.chain, (*x509.Certificate).Equal) && e.roots.Equal(o.roots)
}

func (e *External) demands() bool { return e != nil && e.roots != nil }

// mintedChain is the length of the chain derived from the secret: a node and its authority.
const mintedChain = 2

// idSuffix matches the suffix that turns a node name into a node ID.
var idSuffix = regexp.MustCompile(`-[0-9a-f]{8}$`)

// verifyMember judges the chain of a peer whose minted certificate has been verified.
func (e *External) verifyMember(chain []*x509.Certificate, now time.Time) error {
	if !e.demands() {
		return nil
	}
	minted, own := chain[0], chain[min(mintedChain, len(chain)):]
	if err := e.verifyNewcomer(own, now); err != nil {
		return err
	}
	if !bytes.Equal(own[0].RawSubjectPublicKeyInfo, minted.RawSubjectPublicKeyInfo) {
		return fmt.Errorf("%w: the peer does not have the key of its certificate", ErrExternal)
	}
	if err := checkName(own[0], idSuffix.ReplaceAllString(minted.Subject.CommonName, "")); err != nil {
		return fmt.Errorf("%w: %w", ErrExternal, err)
	}
	return nil
}

// verifyNewcomer judges the chain of a peer that does not have the secret yet.
func (e *External) verifyNewcomer(chain []*x509.Certificate, now time.Time) error {
	if !e.demands() {
		return nil
	}
	if len(chain) == 0 {
		return ErrExternal
	}
	if err := e.verifyChain(chain, now); err != nil {
		return fmt.Errorf("%w: %w", ErrExternal, err)
	}
	return nil
}

func (e *External) verifyChain(chain []*x509.Certificate, now time.Time) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: e.roots, Intermediates: intermediates, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, // either one
	})
	return err
}

// checkName demands that the common name or a DNS name of a certificate is the node's name,
// with or without a domain.
func checkName(cert *x509.Certificate, node string) error {
	names := append([]string{cert.Subject.CommonName}, cert.DNSNames...)
	for _, name := range names {
		if host, _, _ := strings.Cut(name, "."); strings.EqualFold(name, node) || strings.EqualFold(host, node) {
			return nil
		}
	}
	return fmt.Errorf("the certificate is for %.80q, not for node %.80q", names, node)
}

// Refused tells whether a connection failed because the peer did not accept this node's
// certificate. crypto/tls has no error value for that alert.
func Refused(err error) bool {
	return err != nil && strings.Contains(err.Error(), "remote error: tls: bad certificate")
}
