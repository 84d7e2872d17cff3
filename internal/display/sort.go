package display

import "sort"

// Sort is slices.SortStableFunc for lists that people read. That function adds about 10 kB to the
// program for each type, which only a hot path is worth.
func Sort[E any](list []E, compare func(a, b E) int) {
	sort.SliceStable(list, func(i, j int) bool { return compare(list[i], list[j]) < 0 })
}
