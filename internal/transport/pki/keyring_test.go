package pki

import (
	"errors"
	"testing"
)

func ring(primary Secret, others ...Secret) Keyring { return Keyring{primary, others} }

func TestRotatedSecretKeepsItsCluster(t *testing.T) {
	first := NewSecret()
	third := first.Next().Next()
	got, err := ParseSecret(third.Text())
	if err != nil || got != third || got.ClusterID() != first.ClusterID() || got.Generation() != 2 {
		t.Errorf("generation %d of cluster %s: %v", got.Generation(), got.ClusterID(), err)
	}
}

func TestKeyringFollowsTheStepsOfARotation(t *testing.T) {
	a := NewSecret()
	b, stray := a.Next(), a.Next()
	c := b.Next()
	for _, tt := range []struct {
		name      string
		got, want Keyring
	}{
		{"use", ring(a, b).Use(b.Fingerprint(), true), ring(b, a)},
		{"retire drops what a failed rotation left", ring(b, a, stray).Use(b.Fingerprint(), false), ring(b)},
		{"an old state takes no step back", ring(c, b).Use(b.Fingerprint(), false), ring(c, b)},
		{"an old state keeps what is staged", ring(b, c).Use(b.Fingerprint(), false), ring(b, c)},
		{"unknown", ring(a, b).Use(c.Fingerprint(), false), ring(a, b)},
	} {
		if !tt.got.Equal(tt.want) {
			t.Errorf("%s:\n%swant\n%s", tt.name, tt.got.Text(), tt.want.Text())
		}
	}
	if got, err := ring(a, b).Stage(stray); err != nil || !got.Equal(ring(a, b, stray)) {
		t.Errorf("a late request displaced the staged secret: %v", err)
	}
	for name, s := range map[string]Secret{"the same": a, "too far ahead": c, "of another cluster": NewSecret().Next()} {
		if _, err := ring(a).Stage(s); err == nil {
			t.Errorf("%s: staged", name)
		}
	}
}

// Nodes are at most one step of a rotation apart, and exactly then they accept each other.
func TestNodesOneRotationStepApartConnect(t *testing.T) {
	a := NewSecret()
	b := a.Next()
	var steps []*Credentials
	for _, k := range []Keyring{ring(a), ring(a, b), ring(b, a), ring(b)} {
		c := NewCredentials(newAuthority(t, a), "lb", nil)
		if err := c.SetKeyring(k); err != nil {
			t.Fatal(err)
		}
		steps = append(steps, c)
	}
	for i, server := range steps {
		for j, client := range steps {
			var want error
			if max(i-j, j-i) > 1 {
				want = ErrOtherSecret
			}
			h := connect(t, server, client.Client(ProtoAPI, ""), nil)
			if err := errors.Join(h.clientErr, h.serverErr); !errors.Is(err, want) {
				t.Errorf("step %d dials step %d: %v, want %v", j, i, err, want)
			}
		}
	}
}
