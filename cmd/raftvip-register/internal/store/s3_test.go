package store

import (
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestS3URL(t *testing.T) {
	for location, want := range map[string]string{
		"s3://pair/lb?region=eu-west-1":          "https://pair.s3.eu-west-1.amazonaws.com/lb",
		"s3://example.net/lb?region=eu-west-1":   "https://s3.eu-west-1.amazonaws.com/example.net/lb",
		"s3://pair?region=cn-north-1":            "https://pair.s3.cn-north-1.amazonaws.com.cn/",
		"s3://pair?region=eusc-de-east-1":        "https://pair.s3.eusc-de-east-1.amazonaws.eu/",
		"s3://pair/lb?endpoint=https://nas:9000": "https://nas:9000/pair/lb",
	} {
		at, err := register.Parse(location)
		testutil.Must(t, err)
		if got := (s3{at: at}).url(at.Region); got != want {
			t.Errorf("%s: %s, want %s", location, got, want)
		}
	}
}
