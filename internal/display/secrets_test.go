package display

import (
	"reflect"
	"testing"
)

func TestWithoutQueries(t *testing.T) {
	for text, want := range map[string]string{
		"check http://127.0.0.1/up?key=a&b=c fails":               "check http://127.0.0.1/up?[omitted] fails",
		"(https://[::1]:8443?k), and http://localhost/?a=b; more": "(https://[::1]:8443?[omitted]), and http://localhost/?[omitted]; more",
		`{"check":"http://127.0.0.1/?a\u0026b=\"c","force":true}`: `{"check":"http://127.0.0.1/?[omitted]","force":true}`,
		"(http://127.0.0.1/?[omitted])":                           "(http://127.0.0.1/?[omitted])",
		"s3://cells?endpoint=http://127.0.0.1:9000&region=x":      "s3://cells?endpoint=http://127.0.0.1:9000&region=x",
	} {
		if got := WithoutQueries(text); got != want {
			t.Errorf("WithoutQueries(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestRewrittenLeavesTheOriginalAlone(t *testing.T) {
	type value struct {
		List   []string
		Ref    *string
		ByName map[string][]string
	}
	with := func(list, ref, byName string) value {
		return value{[]string{list}, &ref, map[string][]string{"key": {byName}}}
	}
	original := with("a", "b", "c")
	got := Rewritten(original, func(field, text string) string { return field + text })
	if want := with("Lista", "Refb", "ByNamec"); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(original, with("a", "b", "c")) {
		t.Errorf("Rewritten = %+v, and the original is %+v; want %+v, and no change", got, original, want)
	}
}
