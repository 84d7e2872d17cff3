package register

import (
	"cmp"
	"strings"
	"testing"
)

var locations = []struct{ text, canonical, host string }{
	{"ssh://lb@NAS.example.net:22/srv/pair/", "ssh://lb@nas.example.net/srv/pair", "nas.example.net"},
	{"ssh://lb@[2001:db8::22]:2222/~/pair", "", "2001:db8::22"},
	{"ssh://lb@nas", "ssh://lb@nas/~", "nas"},
	{"s3://pair", "", ""},
	{"s3://pair?region=eusc-de-east-1", "", ""},
	{"s3://pair/a/b?region=us-gov-west-1", "", ""},
	{"s3://pair/?region=auto&endpoint=https%3A%2F%2Fnas:9000/", "s3://pair?endpoint=https://nas:9000&region=auto", "nas"},
	{"azure://account/container/lb", "", ""},
	{"gcs://pair/lb", "", ""},
	{"file:///mnt/share", "", ""},
	{"exec:etcd", "", ""},
}

func TestParseLocation(t *testing.T) {
	for _, tt := range locations {
		if l, err := Parse(tt.text); err != nil || l.String() != cmp.Or(tt.canonical, tt.text) || l.Host() != tt.host {
			t.Errorf("%s: %s with host %q, %v", tt.text, l, l.Host(), err)
		}
	}
}

func TestParseRefusesBadLocationsWithoutShowingSecrets(t *testing.T) {
	for text, want := range map[string]string{
		"hunter2":                                   "must begin with",
		"ssh://lb:hunter2@nas/pair":                 "password",
		"s3://id:hunter2/x@pair":                    "password",
		"s3://pair?endpoint=https://a:hunter2@nas":  "password",
		"s3://pair?endpoint=https://hunter2%40nas":  "endpoint",
		"s3://pair?endpoint=https://nas/hunter2":    "endpoint",
		"azure://account/pair?sig=hunter2":          "option",
		"gcs://pair?endpoint=https://example.net":   "option",
		"s3://pair?region=example.net":              "region",
		"azure://example.net/pair":                  "account",
		"azure://account":                           "path is missing",
		"ssh://nas/pair":                            "user",
		"ssh://lb@nas:70000/pair":                   "port",
		"ssh://lb@nas;x/pair":                       "host",
		"file://nas/share":                          "absolute",
		"file:///mnt/../etc":                        "path",
		"file:///mnt/a b":                           "path",
		"exec:/bin/db hunter2":                      "not the command itself",
		"file:///" + strings.Repeat("hunter2", 100): "512 bytes",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v; want %q and no secret", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, tt := range locations {
		f.Add(tt.text)
	}
	f.Add("ssh://lb@" + strings.Repeat("n", maxLocation-len("ssh://lb@")))
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(l.String()); err != nil || again != l || len(strings.Fields(l.String())) != 1 {
			t.Errorf("%q is %#v, but its text is %#v, %v", text, l, again, err)
		}
	})
}
