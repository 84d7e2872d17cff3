// Package display formats text and times for people.
//
// Text from another node or from a script is escaped, so that it cannot control the operator's
// terminal. A time that is sent to another node is written in UTC. A time on the screen is in the
// reader's zone, and names that zone.
package display

import (
	"fmt"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text returns s with everything escaped, as in a Go string, that is no visible
// character, blank, tab or end of a line.
func Text(s string) string { return escape(s, "\n\t") }

// Line is Text for what is to stay on one line and in one column.
func Line(s string) string { return escape(s, "") }

func escape(s, but string) string {
	unfit := func(r rune) bool { return !unicode.IsPrint(r) && !strings.ContainsRune(but, r) }
	if utf8.ValidString(s) && !strings.ContainsFunc(s, unfit) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case size == 1 && (r == utf8.RuneError || unfit(r)):
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case !unfit(r):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		i += size
	}
	return b.String()
}

// Value applies Text to every string in what v points to.
func Value(v any) { Each(v, Text) }

// Each applies f to every string in what v points to: in exported fields, elements, keys
// and values. Bytes are left alone.
func Each(v any, f func(string) string) { walk(reflect.ValueOf(v), f) }

func walk(v reflect.Value, f func(string) string) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			walk(v.Elem(), f)
		}
	case reflect.String:
		if v.CanSet() {
			v.SetString(f(v.String()))
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			walk(v.Index(i), f)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				walk(v.Field(i), f)
			}
		}
	case reflect.Map:
		if v.IsNil() || !v.CanSet() {
			return
		}
		out := reflect.MakeMapWithSize(v.Type(), v.Len())
		for it := v.MapRange(); it.Next(); {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			key.Set(it.Key())
			value.Set(it.Value())
			walk(key, f)
			walk(value, f)
			out.SetMapIndex(key, value)
		}
		v.Set(out)
	}
}

// Truncate shortens s to at most n characters, and marks the cut with "...".
func Truncate(s string, n int) string {
	for i := range s {
		if n--; n < 0 {
			return s[:i] + "..."
		}
	}
	return s
}

// Count writes a number of things with a regular plural: "1 voter", "2 voters", "2 addresses".
func Count(n int, thing string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(thing, "s"):
		thing += "es"
	default:
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// Join writes values as text, with sep between them.
func Join[T fmt.Stringer](values []T, sep string) string { return strings.Join(Strings(values), sep) }

// Strings returns the text of each value.
func Strings[T fmt.Stringer](values []T) (texts []string) {
	for _, v := range values {
		texts = append(texts, v.String())
	}
	return texts
}
