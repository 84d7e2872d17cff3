package pki

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestOverdue(t *testing.T) {
	const day = 24 * time.Hour
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	public, key, err := ed25519.GenerateKey(nil)
	testutil.Must(t, err)
	cert := func(name, issuer string, life time.Duration) *x509.Certificate {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: began, NotAfter: began.Add(life), IsCA: name == issuer, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, public, key)
		testutil.Must(t, err)
		c, err := x509.ParseCertificate(der)
		testutil.Must(t, err)
		return c
	}
	for name, c := range map[string]struct {
		life, age time.Duration
		renewed   bool
		want      Expiry
	}{
		"short-lived, and in time":  {life: day, age: 19 * time.Hour},
		"short-lived, and late":     {life: day, age: 21 * time.Hour, want: Expiry{At: began.Add(day)}},
		"expired":                   {life: day, age: 2 * day, want: Expiry{At: began.Add(day), Refused: true}},
		"15 days of the authority":  {life: 900 * day, age: 350 * day},
		"13 days of the authority":  {life: 900 * day, age: 352 * day, want: Expiry{At: began.Add(365 * day), Authority: true}},
		"the authority was renewed": {life: 900 * day, age: 400 * day, renewed: true},
	} {
		authorities := []*x509.Certificate{cert("other", "other", time.Hour), cert("root", "root", 365*day)}
		if c.renewed {
			authorities = append(authorities, cert("root", "root", 3650*day))
		}
		e := &External{chain: []*x509.Certificate{cert("lb1", "root", c.life)}, roots: x509.NewCertPool()}
		e.first = firstToExpire(e.chain, authorities)
		if got := Overdue(e, began.Add(c.age)); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
