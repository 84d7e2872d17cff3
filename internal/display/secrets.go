package display

import (
	"reflect"
	"regexp"
	"strings"
)

const omitted = "[omitted]"

// WithoutQuery omits the query of a URL, because it may hold a key.
func WithoutQuery(url string) string {
	if before, _, found := strings.Cut(url, "?"); found {
		return before + "?" + omitted
	}
	return url
}

// checkQuery matches a URL on the loopback with a query, without the punctuation that follows it. A register's URL
// does not match: its options are no secret, and hints need them.
var checkQuery = regexp.MustCompile(`(?i)(\b(?:https?|tcp)://(?:127\.|\[|localhost)[^\s"?]*\?)(?:\\.|[^\s"\\])*(?:\\.|[^\s"\\,;:)])`)

// WithoutQueries omits the query of each URL of --check or --require in a text, which may be JSON.
func WithoutQueries(text string) string {
	if !strings.Contains(text, "?") {
		return text
	}
	return checkQuery.ReplaceAllString(text, "${1}"+omitted)
}

// Rewritten returns a copy of v in which f has replaced each string. field is the name of the nearest field that has it.
// Unlike Each, it changes nothing that v shares with other values. It leaves map keys alone.
func Rewritten[T any](v T, f func(field, text string) string) T {
	rewrite(reflect.ValueOf(&v).Elem(), "", f)
	return v
}

// rewrite changes v itself, and copies what v refers to.
func rewrite(v reflect.Value, field string, f func(field, text string) string) {
	copyOf := func(old reflect.Value) reflect.Value {
		c := reflect.New(old.Type()).Elem()
		c.Set(old)
		rewrite(c, field, f)
		return c
	}
	switch kind := v.Kind(); {
	case kind == reflect.String:
		v.SetString(f(field, v.String()))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if about := v.Type().Field(i); v.Field(i).CanSet() {
				rewrite(v.Field(i), about.Name, f)
			}
		}
	case kind == reflect.Pointer && !v.IsNil():
		v.Set(copyOf(v.Elem()).Addr())
	case kind == reflect.Slice && v.Len() > 0:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			rewrite(v.Index(i), field, f)
		}
	case kind == reflect.Map && v.Len() > 0:
		c := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			c.SetMapIndex(key, copyOf(value))
		}
		v.Set(c)
	}
}
