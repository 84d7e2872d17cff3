package testutil

import (
	"maps"
	"slices"
	"testing"
)

// Sample returns all cases of a scenario, or only the first under -short.
func Sample[T any](cases ...T) []T {
	if testing.Short() {
		return cases[:1]
	}
	return cases
}

// Size returns full, or short under -short.
func Size[T any](full, short T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Long skips, under -short, a slow test that has no smaller size.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: make test-full")
	}
}

// SampleNamed returns all cases of a scenario, or only the one whose name sorts first under -short.
func SampleNamed[T any](cases map[string]T) map[string]T {
	if testing.Short() {
		first := slices.Sorted(maps.Keys(cases))[0]
		return map[string]T{first: cases[first]}
	}
	return cases
}
