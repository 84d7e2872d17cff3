package cloudfake

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"math/big"
	"net/http"
	"strconv"
	"strings"
	"sync"
)

// OCI is the subnet 10.0.0.0/24 of a virtual cloud network of Oracle
// (https://docs.oracle.com/iaas/api/#/en/iaas/20160918), with the metadata of its machines below
// /machine/NAME. The VNIC of each has the name of the machine.
type OCI struct {
	Cloud
	// EmptyPages is the number of pages without items that come before each item of a list, as Oracle allows.
	// With 0, a list has one page. Set it before the first request.
	EmptyPages int
	private    []*ociPrivate
}

type ociPrivate struct {
	ID      string `json:"id"`
	Address string `json:"ipAddress"`
	VNIC    string `json:"vnicId,omitempty"`
	Subnet  string `json:"subnetId"`
	Primary bool   `json:"isPrimary"`
	changes int
}

func (p *ociPrivate) etag() string { return p.ID + "-" + strconv.Itoa(p.changes) }

// NewOCI returns a subnet where machine c has the secondary private addresses.
func NewOCI(secondary ...string) *OCI {
	c := &OCI{}
	c.metadata = "/machine/"
	c.reads = func(r *http.Request) bool { return r.URL.Path == "/v1/x509" }
	c.busy = failed(http.StatusConflict, "IncorrectState", "The resource is being modified")
	c.throttled = failed(http.StatusTooManyRequests, "TooManyRequests", "Too many requests for the user")
	for i, ip := range secondary {
		c.private = append(c.private, &ociPrivate{ID: "ocid1.privateip." + strconv.Itoa(i), Address: ip, VNIC: "c", Subnet: "subnet"})
	}
	c.private = append(c.private, &ociPrivate{ID: "ocid1.privateip.c", Address: "10.0.0.3", VNIC: "c", Subnet: "subnet", Primary: true})
	c.handle("GET /machine/{id}/opc/v2/vnics/", func(r *http.Request) answer {
		if r.Header.Get("Authorization") != "Bearer Oracle" {
			return failed(http.StatusNotFound, "NotFound", "the header of version 2 is missing")
		}
		return ok([]object{{"vnicId": r.PathValue("id"), "subnetCidrBlock": "10.0.0.0/24", "macAddr": "02:00:17:00:00:01"}})
	})
	role := ociRole()
	for path, content := range map[string][]byte{"instance/region": []byte("eu-frankfurt-1"), "identity/cert.pem": role.certificate, "identity/intermediate.pem": role.certificate, "identity/key.pem": role.key} {
		c.handle("GET /machine/{id}/opc/v2/"+path, func(*http.Request) answer { return answer{status: http.StatusOK, body: content} })
	}
	c.handle("POST /v1/x509", signed(func(*http.Request) answer { return ok(object{"token": role.token}) }))
	c.handle("GET /20160918/vnics/{id}", signed(func(r *http.Request) answer {
		return ok(object{"id": r.PathValue("id"), "subnetId": "subnet", "lifecycleState": "AVAILABLE"})
	}))
	c.handle("GET /20160918/privateIps", signed(func(r *http.Request) answer {
		all := []*ociPrivate{}
		for _, p := range c.private {
			if r.FormValue("subnetId") == p.Subnet && r.FormValue("ipAddress") == p.Address || r.FormValue("vnicId") == p.VNIC {
				all = append(all, p)
			}
		}
		return c.page(all, r.FormValue("page"))
	}))
	c.handle("GET /20160918/privateIps/{id}", signed(c.one))
	c.handle("PUT /20160918/privateIps/{id}", signed(c.one))
	return c
}

// page returns one page of a list. Its token is the number of the page.
func (c *OCI) page(all []*ociPrivate, token string) answer {
	if c.EmptyPages == 0 {
		return ok(all)
	}
	number, err := strconv.Atoi(cmp.Or(token, "0"))
	if err != nil || number < 0 {
		return failed(http.StatusBadRequest, "InvalidParameter", "Invalid page")
	}
	item, isEmpty := number/(c.EmptyPages+1), number%(c.EmptyPages+1) < c.EmptyPages
	if item >= len(all) {
		return ok(all[:0])
	}
	a := ok(all[item : item+1])
	if isEmpty {
		a = ok(all[:0])
	}
	a.header = http.Header{"Opc-Next-Page": {strconv.Itoa(number + 1)}}
	return a
}

// Detach leaves an address without a VNIC, which only a reserved one survives.
func (c *OCI) Detach(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.private {
		if p.Address == address {
			p.VNIC = ""
			p.changes++
		}
	}
}

// ociRole is what an instance proves its role with, and the token that it gets for that.
var ociRole = sync.OnceValue(func() (role struct {
	certificate, key []byte
	token            string
}) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	template := x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{OrganizationalUnit: []string{"opc-tenant:ocid1.tenancy.1"}}}
	certificate, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	role.certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	role.key = pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	part := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	role.token = part(`{"alg": "RS256"}`) + "." + part(`{"exp": 4102444800}`) + "." + part("signature")
	return role
})

// signed lets through what is signed as
// https://docs.oracle.com/iaas/Content/API/Concepts/signingrequests.htm says, by whomever.
func signed(f func(*http.Request) answer) func(*http.Request) answer {
	return func(r *http.Request) answer {
		s := r.Header.Get("Authorization")
		if !strings.HasPrefix(s, "Signature ") || r.Method == http.MethodPut && !strings.Contains(s, "x-content-sha256") {
			return failed(http.StatusUnauthorized, "NotAuthenticated", "The required information to complete authentication was not provided")
		}
		return f(r)
	}
}

// one answers for a private IP, and changes it first if it is asked to.
func (c *OCI) one(r *http.Request) answer {
	for _, p := range c.private {
		if p.ID != r.PathValue("id") {
			continue
		}
		if r.Method == http.MethodPut {
			if match := r.Header.Get("If-Match"); match != "" && match != p.etag() {
				return failed(http.StatusPreconditionFailed, "NoEtagMatch", "The If-Match header does not match the etag of the resource")
			}
			read(r, p)
			p.changes++
		}
		a := ok(p)
		a.header = http.Header{"Etag": {p.etag()}}
		return a
	}
	return failed(http.StatusNotFound, "NotAuthorizedOrNotFound", "Authorization failed or requested resource not found")
}

// Holders says which VNIC has each secondary private address.
func (c *OCI) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for _, p := range c.private {
		all[p.Address] = p.VNIC
	}
	return all
}
