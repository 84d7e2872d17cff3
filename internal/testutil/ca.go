package testutil

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A CA is a root with one intermediate, which issues the certificates.
type CA struct {
	// File has the root's certificate.
	File string

	t            testing.TB
	intermediate signer
}

type signer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA makes an authority that is good for a year.
func NewCA(t testing.TB) *CA {
	t.Helper()
	ca := &CA{t: t, File: filepath.Join(t.TempDir(), "ca.pem")}
	authority := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().AddDate(1, 0, 0)}
	}
	root := ca.sign(authority("root"), nil)
	ca.intermediate = ca.sign(authority("intermediate"), &root)
	ca.write(ca.File, "CERTIFICATE", root.cert.Raw)
	return ca
}

// Issue writes cert.pem and key.pem for a DNS name into dir, and returns their paths.
func (ca *CA) Issue(dir, name string, goodFor time.Duration) (cert, key string) {
	ca.t.Helper()
	leaf := ca.sign(&x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(goodFor)}, &ca.intermediate)
	der, err := x509.MarshalPKCS8PrivateKey(leaf.key)
	ca.must(err)
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	ca.write(cert, "CERTIFICATE", leaf.cert.Raw, ca.intermediate.cert.Raw)
	ca.write(key, "PRIVATE KEY", der)
	return cert, key
}

// sign makes a certificate with a new key; by is nil for a self-signed one.
func (ca *CA) sign(template *x509.Certificate, by *signer) signer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ca.must(err)
	if by == nil {
		by = &signer{template, key}
	}
	template.NotBefore = time.Now().AddDate(-1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	ca.must(err)
	cert, err := x509.ParseCertificate(der)
	ca.must(err)
	return signer{cert, key}
}

func (ca *CA) write(path, kind string, blocks ...[]byte) {
	var text []byte
	for _, der := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}
	ca.must(os.MkdirAll(filepath.Dir(path), 0o700))
	ca.must(os.WriteFile(path, text, 0o600))
}

func (ca *CA) must(err error) {
	ca.t.Helper()
	if err != nil {
		ca.t.Fatal(err)
	}
}
