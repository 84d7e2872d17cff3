package display

// Truncate shortens s to at most n characters, and marks the cut with "...".
func Truncate(s string, n int) string {
	for i := range s {
		if n--; n < 0 {
			return s[:i] + "..."
		}
	}
	return s
}
