package state

import (
	"strings"
	"testing"
)

func TestURLOfACheckNamesOnlyTheLoopback(t *testing.T) {
	for target, want := range map[string]string{
		"http://127.0.0.1/healthz":       "",
		"https://[::1]:8008/primary?a=b": "",
		"tcp://localhost:5432":           "",
		"http://192.0.2.10/":             "loopback",
		"http://0.0.0.0/":                "loopback",
		"http://127.0.0.1.example/":      "loopback",
		"http:///healthz":                "loopback",
		"http://me:secret@127.0.0.1/":    "password",
		"tcp://127.0.0.1":                "must be like",
		"http://127.0.0.1:65536/":        "must be like",
		"127.0.0.1/healthz":              "must be like",
		"http://127.0.0.1/a b":           "no blank",
	} {
		if err := checkURL(target); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", target, err, want)
		}
	}
}

func TestSetChangesOnlyWhatItNames(t *testing.T) {
	const target = "http://127.0.0.1/healthz"
	s := founded(BaseLevel)
	for _, step := range []struct {
		set  SetCommand
		want Settings
	}{
		{SetCommand{Check: new(target)}, Settings{Check: target}},
		{SetCommand{NoKnock: new(true)}, Settings{Check: target, NoKnock: true}},
		{SetCommand{Check: new(""), Require: new(target)}, Settings{Require: target, NoKnock: true}},
	} {
		var err error
		if s, err = s.Apply(Command{Set: &step.set}, s.Version+1); err != nil || s.Settings != step.want {
			t.Fatalf("%+v, %v; want %+v", s, err, step.want)
		}
	}
	if _, err := s.Apply(Command{Set: &SetCommand{Check: new("http://192.0.2.1/")}}, s.Version+1); err == nil {
		t.Error("the URL of another machine was accepted")
	}
}
