package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func sample(t testing.TB, secret pki.Secret) *Backup {
	t.Helper()
	s, err := state.New().Apply(state.Command{Found: &state.BootstrapCommand{
		ClusterID: secret.ClusterID(), Node: state.NodeRecord{ID: "lb1-1", Name: "lb1", Address: "10.0.0.1:1"}, Heartbeat: time.Second, Level: state.FeatureLevel,
		Instances: []state.Instance{{Name: "vi", Group: "a"}},
	}}, 3)
	if err != nil {
		t.Fatal(err)
	}
	b := &Backup{ClusterID: secret.ClusterID(), Node: "lb1", Made: time.Unix(1, 0).UTC(), Logs: []Log{{Term: 2, Index: 3, Newest: 4, State: s}}}
	for _, g := range s.Groups {
		b.Logs = append(b.Logs, Log{Term: 1, Index: 1, Newest: 1, State: state.NewGroup(g)})
	}
	return b
}

func encoded(t testing.TB, b *Backup) []byte {
	t.Helper()
	data, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestBackupRoundTrips(t *testing.T) {
	secret := pki.NewSecret()
	b := sample(t, secret)
	b.Secret = secret.Text()
	got, err := Decode(encoded(t, b))
	if err != nil {
		t.Fatal(err)
	}
	if got.Secret != b.Secret || got.Node != "lb1" || len(got.Logs) != 2 || got.Default().Newest != 4 || got.Default().State.Nodes["lb1-1"].Name != "lb1" || got.Logs[1].State.Group == "" {
		t.Errorf("%+v", got)
	}
}

func TestDamagedBackupIsRefusedWithAReason(t *testing.T) {
	good := encoded(t, sample(t, pki.NewSecret()))
	other := sample(t, pki.NewSecret())
	other.Secret = pki.NewSecret().Text()
	stranger := sample(t, pki.NewSecret())
	stranger.ClusterID = "0"
	headless := sample(t, pki.NewSecret())
	headless.Logs = headless.Logs[1:]
	later := sample(t, pki.NewSecret())
	later.Logs[0].State.Level = state.FeatureLevel + 1
	flipped := bytes.Clone(good)
	flipped[len(flipped)/2] ^= 1
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"empty":               {nil, ErrForeign},
		"something else":      {[]byte("vrrp_instance vi {}\n"), ErrForeign},
		"its first line":      {[]byte(magic + version + "\n"), ErrDamaged},
		"cut off":             {good[:len(good)-1], ErrDamaged},
		"a bit is another":    {flipped, ErrDamaged},
		"longer":              {append(bytes.Clone(good), 0), ErrDamaged},
		"newer format":        {bytes.Replace(good, []byte(magic+version), []byte(magic+"2"), 1), ErrNewer},
		"newer state":         {encoded(t, later), ErrNewer},
		"secret of another":   {encoded(t, other), ErrDamaged},
		"state of another":    {encoded(t, stranger), ErrDamaged},
		"without the default": {encoded(t, headless), ErrDamaged},
	} {
		if _, err := Decode(c.data); !errors.Is(err, c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestNewestLogOfEachGroupIsChosen(t *testing.T) {
	log := func(group string, term, index uint64) Log {
		return Log{Term: term, Index: index, State: &state.State{Group: group}}
	}
	all := []*Backup{
		{Logs: []Log{log("", 2, 9), log("g1.1", 5, 1)}},
		{Logs: []Log{log("", 3, 7), log("g1.1", 4, 8)}},
		{Logs: []Log{log("", 3, 8)}},
	}
	if l, ok := Newest(state.DefaultGroup, all); !ok || l.Term != 3 || l.Index != 8 {
		t.Errorf("default: %+v, %v", l, ok)
	}
	if l, ok := Newest("g1.1", all); !ok || l.Term != 5 {
		t.Errorf("g1.1: %+v, %v", l, ok)
	}
	if _, ok := Newest("g2.1", all); ok {
		t.Error("a group that none has")
	}
}

// What the hash fits is read further: whoever makes such a file has to be borne too.
func FuzzDecode(f *testing.F) {
	good := encoded(f, sample(f, pki.NewSecret()))
	f.Add(good, false)
	f.Add(good[bytes.LastIndexByte(good[:100], '\n')+1:], true)
	f.Add([]byte(magic+"9\n"), false)
	f.Fuzz(func(t *testing.T, data []byte, sum bool) {
		if sum {
			hash := sha256.Sum256(data)
			data = append([]byte(magic+version+"\n"+hex.EncodeToString(hash[:])+"\n"), data...)
		}
		b, err := Decode(data)
		if err != nil {
			return
		}
		if _, err := b.Encode(); err != nil {
			t.Errorf("read, and cannot be written: %v", err)
		}
	})
}
