package commands

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

func TestWhenRecoveryIsRefused(t *testing.T) {
	voters := func(text string) map[string]bool { // "lb1 -lb2": lb2 does not answer
		out := make(map[string]bool)
		for _, name := range strings.Fields(text) {
			out[strings.TrimPrefix(name, "-")] = !strings.HasPrefix(name, "-")
		}
		return out
	}
	finding := func(kind identity.FindingKind) *identity.Finding { return &identity.Finding{Kind: kind, Text: "why"} }
	for name, c := range map[string]struct {
		in   recoverySurvey
		says string // "" where it may be
	}{
		"one of three":                      {recoverySurvey{voters: voters("lb1 -lb2 -lb3")}, ""},
		"two of five":                       {recoverySurvey{voters: voters("lb1 lb2 -lb3 -lb4 -lb5")}, ""},
		"half of four":                      {recoverySurvey{voters: voters("lb1 lb2 -lb3 -lb4")}, ""},
		"one of two":                        {recoverySurvey{voters: voters("lb1 -lb2")}, ""},
		"two of three":                      {recoverySurvey{voters: voters("lb1 lb2 -lb3")}, "lb1 and lb2 answer, and 2 of 3 voters are a majority"},
		"the only one":                      {recoverySurvey{voters: voters("lb1")}, "majority"},
		"one that others follow":            {recoverySurvey{voters: voters("lb1 -lb2 -lb3"), leader: "10.0.0.2:7355"}, "leader at 10.0.0.2:7355"},
		"recovered elsewhere":               {recoverySurvey{voters: voters("-lb1 -lb2 -lb3"), later: "lb3", barred: finding(identity.FindingSuperseded)}, "recovered already: lb3"},
		"recovered where nobody is left":    {recoverySurvey{voters: voters("-lb1 -lb2 -lb3"), barred: finding(identity.FindingSuperseded)}, ""},
		"a copy that runs beside the other": {recoverySurvey{voters: voters("-lb1 -lb2 -lb3"), barred: finding(identity.FindingCloned)}, "cannot recover the cluster: why"},
	} {
		err := refuseRecovery(c.in)
		r, refused := errors.AsType[*state.Refusal](err)
		switch {
		case c.says == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case c.says != "" && (!refused || !strings.Contains(r.Message, c.says)):
			t.Errorf("%s: %v, want %q", name, err, c.says)
		}
	}
}

func TestSurvivorsAreNamed(t *testing.T) {
	in := recoverySurvey{self: "lb2", members: map[string]bool{"lb1": true, "lb2": true, "lb3": false, "w": true}}
	survivors := in.survivors()
	if !slices.Equal(survivors, []string{"lb2", "lb1", "w"}) {
		t.Fatalf("survivors %q", survivors)
	}
	for named, says := range map[string]string{
		"lb2 lb1 w":     "",
		"w lb1 lb2":     "",
		"lb2 lb1":       "w answers, but is not named as a survivor",
		"lb2 lb1 w lb3": "lb3 does not answer",
		"":              "lb2 answers, but is not named as a survivor",
	} {
		err := refuseNamed(strings.Fields(named), survivors)
		if says == "" && err != nil || says != "" && (err == nil || !strings.Contains(err.Error(), says)) {
			t.Errorf("%q: %v, want %q", named, err, says)
		}
	}
}
