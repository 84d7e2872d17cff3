package doctor

import (
	"slices"
	"testing"
	"time"
)

func TestWhichCertificatesOfAStandbyAreStale(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	serves := func(days int) Proxy { return Proxy{Expiry: map[uint16]time.Time{443: now.AddDate(0, 0, days)}} }
	stores := func(days int) Proxy {
		return Proxy{Files: map[string]ProxyFile{"a.pem": {Expiry: now.AddDate(0, 0, days)}, "a.cfg": {}}}
	}
	for name, tt := range map[string]struct {
		own, owners Proxy
		want        []string
	}{
		"both are valid":            {serves(15), serves(90), nil},
		"both expire soon":          {serves(5), serves(13), nil},
		"only the owner's is old":   {serves(90), serves(-1), nil},
		"both have an unused file":  {stores(-30), stores(-30), nil},
		"only the standby has it":   {stores(-30), Proxy{}, nil},
		"both have expired":         {serves(-1), serves(-1), []string{"the certificate on port 443 has expired on 2026-12-31"}},
		"the owner has renewed":     {serves(13), serves(90), []string{"the certificate on port 443 expires on 2027-01-14; that of lb1 lasts until 2027-04-01"}},
		"and no port shows that":    {stores(13), stores(90), []string{"the certificate in a.pem expires on 2027-01-14; that of lb1 lasts until 2027-04-01"}},
		"a port and a file show it": {Proxy{serves(-1).Expiry, stores(-1).Files}, stores(90), []string{"the certificate on port 443 has expired on 2026-12-31"}},
	} {
		if got := staleCertificates(tt.own, tt.owners, "lb1", now); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestFilesThatDifferIncludeThoseOfOneNode(t *testing.T) {
	a := Proxy{Files: map[string]ProxyFile{"same": {Digest: 1}, "edited": {Digest: 2}, "a": {Digest: 3}}}
	b := Proxy{Files: map[string]ProxyFile{"same": {Digest: 1}, "edited": {Digest: 4}, "b": {Digest: 3}}}
	if got, want := differingFiles(a, b), []string{"a", "b", "edited"}; !slices.Equal(got, want) {
		t.Errorf("%q differ, want %q", got, want)
	}
	if got := differingFiles(a, Proxy{}); got != nil {
		t.Errorf("%q differ from a node that has reported no files", got)
	}
}
