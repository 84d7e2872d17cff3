package register

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// maxCell keeps the name of a cell's file below the usual limit of 255 bytes.
	maxCell = 240
	// MaxContent is the most bytes that a stored cell has: the value and a newline.
	MaxContent = 256
)

var segment = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// validPath reports whether each segment of a relative path has the given form and stays below the
// directory.
func validPath(path string, form *regexp.Regexp) bool {
	for s := range strings.SplitSeq(path, "/") {
		if !form.MatchString(s) || s == "." || s == ".." {
			return false
		}
	}
	return true
}

func checkCell(cell string) error {
	if len(cell) > maxCell || !validPath(cell, segment) {
		return fmt.Errorf("cell %.80q: must be names of letters, digits, dots, hyphens and underscores, separated by slashes, at most %d bytes in all", cell, maxCell)
	}
	return nil
}

func checkValue(value string) error {
	if value == "" || len(value) >= MaxContent || !utf8.ValidString(value) || strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("the value must be one printable line of 1 to %d bytes", MaxContent-1)
	}
	return nil
}

// Encode returns the stored form of a value.
func Encode(value string) []byte { return []byte(value + "\n") }

// Decode is the inverse of Encode. The final newline shows that the content is complete.
func Decode(content []byte) (string, error) {
	value, complete := strings.CutSuffix(string(content), "\n")
	if !complete || checkValue(value) != nil {
		return "", errors.New("the cell is damaged or was not written by raftvip")
	}
	return value, nil
}
