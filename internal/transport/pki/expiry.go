package pki

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// A renewal is overdue in the last renewalNotice of a certificate, or in the last 1/renewalShare of a
// short life. An automatic renewal after two thirds or four fifths of that life is then in time.
const (
	renewalNotice = 14 * 24 * time.Hour
	renewalShare  = 6
)

// An Expiry says when a node's credentials in the operator's PKI end.
type Expiry struct {
	At time.Time `json:"at"`
	// Authority means that a root or an intermediate ends then, and not the node's own certificate.
	Authority bool `json:"authority,omitempty"`
	// Refused means that the time has passed, and that the tls block demands valid certificates.
	Refused bool `json:"refused,omitempty"`
}

// Overdue returns the expiry of credentials that should have been renewed by now, or the zero value.
func Overdue(e *External, now time.Time) Expiry {
	if e == nil {
		return Expiry{}
	}
	end := e.Expires()
	if end.Sub(now) >= min(renewalNotice, end.Sub(e.first.NotBefore)/renewalShare) {
		return Expiry{}
	}
	return Expiry{At: end, Authority: e.first != e.chain[0], Refused: e.demands() && now.After(end)}
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstToExpire looks at the path to an authority that lasts longest. A file of authorities may also
// have unrelated ones, and an old certificate beside its renewal.
func firstToExpire(chain, authorities []*x509.Certificate) *x509.Certificate {
	var ofEachPath []*x509.Certificate
	for i, c := range chain {
		for _, ca := range authorities {
			if bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil {
				ofEachPath = append(ofEachPath, slices.MinFunc(append(slices.Clone(chain[:i+1]), ca), byExpiry))
			}
		}
	}
	if len(ofEachPath) == 0 {
		return slices.MinFunc(chain, byExpiry)
	}
	return slices.MaxFunc(ofEachPath, byExpiry)
}
