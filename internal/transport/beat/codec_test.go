package beat

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestMessagesRoundTrip(t *testing.T) {
	beats := []Batch{
		{Seq: 1},
		{Seq: 1 << 63, Groups: []GroupTerm{{"default", 7}, {"VI_2", 1<<60 + 3}, {strings.Repeat("x", maxName), 0}}},
	}
	var got Batch
	for _, want := range beats {
		b := AppendBatch(nil, want)
		if err := parseBatch(b, &got); err != nil || got.Seq != want.Seq || len(got.Groups) != len(want.Groups) || len(want.Groups) > 0 && !reflect.DeepEqual(got.Groups, want.Groups) {
			t.Errorf("%+v came back as %+v, %v", want, got, err)
		}
		cutOff(t, b, func(b []byte) error { return parseBatch(b, new(Batch)) })
	}
	want := Answer{Seq: 9, Results: []Result{
		{Verdict: Agreed, Term: 7, LastLog: 100}, {Verdict: Refused, Term: 1 << 60}, {Verdict: Unheard}, {Verdict: Failed, Why: "no such group here"},
	}}
	b := appendAnswer(nil, want)
	var back Answer
	if err := parseAnswer(b, &back); err != nil || !reflect.DeepEqual(back, want) {
		t.Errorf("%+v came back as %+v, %v", want, back, err)
	}
	cutOff(t, b, func(b []byte) error { return parseAnswer(b, new(Answer)) })
}

// cutOff tries a message with something missing, and with something more.
func cutOff(t *testing.T, b []byte, parse func([]byte) error) {
	t.Helper()
	for n := range b {
		if err := parse(b[:n]); !errors.Is(err, ErrFormat) {
			t.Errorf("the first %d of %d bytes: %v", n, len(b), err)
		}
	}
	if err := parse(append(bytes.Clone(b), 0)); !errors.Is(err, ErrFormat) {
		t.Errorf("a byte more: %v", err)
	}
}

func TestMessageWithTooManyGroupsIsRefused(t *testing.T) {
	if err := parseBatch(AppendBatch(nil, Batch{Groups: make([]GroupTerm, MaxGroups+1)}), new(Batch)); !errors.Is(err, ErrFormat) {
		t.Error(err)
	}
	if err := parseAnswer(appendAnswer(nil, Answer{Results: make([]Result, MaxGroups+1)}), new(Answer)); !errors.Is(err, ErrFormat) {
		t.Error(err)
	}
	// The largest one is a message.
	long := Batch{Seq: 1 << 63, Groups: make([]GroupTerm, MaxGroups)}
	for i := range long.Groups {
		long.Groups[i] = GroupTerm{strings.Repeat("x", maxName), 1 << 63}
	}
	if n := len(AppendBatch(nil, long)); n >= maxMessage {
		t.Errorf("%d bytes", n)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(AppendBatch(nil, Batch{Seq: 3, Groups: []GroupTerm{{"default", 7}}}))
	f.Add(appendAnswer(nil, Answer{Seq: 3, Results: []Result{{Verdict: Failed, Why: "x"}, {Term: 1 << 62}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m Batch
		if parseBatch(b, &m) == nil {
			var again Batch
			if err := parseBatch(AppendBatch(nil, m), &again); err != nil || len(again.Groups) != len(m.Groups) {
				t.Errorf("%v: %+v, %+v", err, m, again)
			}
		}
		var a Answer
		if parseAnswer(b, &a) == nil {
			var again Answer
			if err := parseAnswer(appendAnswer(nil, a), &again); err != nil || len(again.Results) != len(a.Results) {
				t.Errorf("%v: %+v, %+v", err, a, again)
			}
		}
	})
}
