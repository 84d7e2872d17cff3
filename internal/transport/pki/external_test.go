package pki

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func issued(t *testing.T, ca *testutil.CA, demands, name string, goodFor time.Duration) *External {
	t.Helper()
	cert, key := ca.Issue(t.TempDir(), name, goodFor)
	e, err := LoadExternal(demands, cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestExternalIsDemandedBesideTheSecret(t *testing.T) {
	ca, a := testutil.NewCA(t), newAuthority(t, NewSecret())
	strict := NewCredentials(a, "lb1-00000001", nil)
	strict.SetExternal(issued(t, ca, ca.File, "lb1", time.Hour))
	copied := issued(t, ca, "", "lb2", time.Hour)
	copied.cert.PrivateKey = issued(t, ca, "", "lb3", time.Hour).cert.PrivateKey
	for _, tt := range []struct {
		name      string
		authority *Authority
		shows     *External
		want      error
	}{
		{"both", a, issued(t, ca, ca.File, "lb2.example.net", time.Hour), nil},
		{"shows one and demands none", a, issued(t, ca, "", "lb2", time.Hour), nil},
		{"the secret alone", a, nil, ErrExternal},
		{"the certificate alone", newAuthority(t, NewSecret()), issued(t, ca, "", "lb2", time.Hour), ErrOtherCluster},
		{"of another authority", a, issued(t, testutil.NewCA(t), "", "lb2", time.Hour), ErrExternal},
		{"of another node", a, issued(t, ca, "", "lb22", time.Hour), ErrExternal},
		{"expired", a, issued(t, ca, "", "lb2", -time.Hour), ErrExternal},
		{"a copy without its key", a, copied, ErrExternal},
	} {
		t.Run(tt.name, func(t *testing.T) {
			heard := false
			strict.Heard = func(string, string) { heard = true }
			peer := NewCredentials(tt.authority, "lb2-00000002", nil)
			peer.SetExternal(tt.shows)
			if h := connect(t, peer, strict.Client(ProtoAPI, ""), nil); !errors.Is(h.clientErr, tt.want) {
				t.Errorf("dialling it: %v, want %v", h.clientErr, tt.want)
			}
			client := peer.Client(ProtoAPI, "")
			client.VerifyConnection = nil // an intruder does not care who answers
			if h := connect(t, strict, client, nil); !errors.Is(h.serverErr, tt.want) {
				t.Errorf("dialled by it: %v, want %v", h.serverErr, tt.want)
			}
			if heard != (tt.authority == a) {
				t.Errorf("its epoch was heard: %v", heard)
			}
		})
	}
	if h := connect(t, strict, JoinClient(a.Pin(), nil, nil), nil); !errors.Is(h.serverErr, ErrExternal) {
		t.Errorf("a newcomer without a certificate: %v", h.serverErr)
	}
	if h := connect(t, strict, JoinClient(a.Pin(), issued(t, ca, ca.File, "lb2", time.Hour), nil), nil); h.serverErr != nil || h.clientErr != nil {
		t.Errorf("a newcomer with one: %v, %v", h.serverErr, h.clientErr)
	}
}

func TestLoadExternalRefusesBadFiles(t *testing.T) {
	ca := testutil.NewCA(t)
	cert, key := ca.Issue(t.TempDir(), "lb1", time.Hour)
	_, otherKey := ca.Issue(t.TempDir(), "lb1", time.Hour)
	for name, files := range map[string][3]string{
		"another key": {ca.File, cert, otherKey}, "no authority in the file": {key, cert, key}, "no such file": {ca.File + "x", cert, key},
	} {
		if _, err := LoadExternal(files[0], files[1], files[2]); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if err := os.Chmod(key, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadExternal(ca.File, cert, key); !errors.Is(err, ErrOpenPermissions) {
		t.Errorf("a key that all may read: %v", err)
	}
}
