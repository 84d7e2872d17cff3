package systemctl

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Environment returns the NAME=VALUE pairs that systemd gives to a service (systemd.exec(5)). Of two
// with one name, the later counts. ifMissing is the EnvironmentFile= of a unit that is not installed yet.
func Environment(ctx context.Context, unit, ifMissing string) ([]string, error) {
	manager, err := Run(ctx, "show", "--property=Environment")
	if err != nil {
		return nil, err
	}
	own, err := Run(ctx, "show", "--property=Environment,EnvironmentFiles,LoadState", unit)
	if err != nil {
		return nil, err
	}
	return environmentOf(manager+"\n"+own, ifMissing)
}

func environmentOf(properties, ifMissing string) (env []string, _ error) {
	var files []string
	for line := range strings.SplitSeq(properties, "\n") {
		switch name, value, _ := strings.Cut(line, "="); {
		case name == "Environment":
			env = append(env, Words(value)...)
		case name == "EnvironmentFiles":
			path, _, _ := strings.Cut(value, " (ignore_errors=")
			files = append(files, matching(path)...)
		case line == "LoadState=not-found":
			files = append(files, ifMissing)
		}
	}
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, m := range assignment.FindAllStringSubmatch(string(text), -1) {
			env = append(env, m[1]+"="+unquote(strings.TrimSpace(m[2])))
		}
	}
	return env, nil
}

// matching returns the files that an EnvironmentFile= names. It may have wildcards.
func matching(pattern string) []string {
	paths, err := filepath.Glob(pattern)
	if err != nil { // glob(3) takes such a pattern literally
		return []string{pattern}
	}
	// systemd gets no variables from a directory, and its wildcards match no hidden file.
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		hidden := strings.HasPrefix(filepath.Base(path), ".") && !strings.HasPrefix(filepath.Base(pattern), ".")
		return hidden || err == nil && info.IsDir()
	})
}

// Words splits a list that "systemctl show" prints. systemd quotes a word that has a blank or a backslash.
func Words(value string) (words []string) {
	for _, word := range shownWord.FindAllString(value, -1) {
		words = append(words, unquote(word))
	}
	return words
}

const doubleQuoted = `"(?:[^"\\]|\\.)*"`

var (
	shownWord  = regexp.MustCompile(doubleQuoted + `|\S+`)
	assignment = regexp.MustCompile(`(?ms)^[ \t]*(\w+)[ \t]*=[ \t]*(` + doubleQuoted + `|'[^']*'|(?:[^\\\n]|\\.)*)`)
	// The escapes outside and inside double quotes. A backslash before a newline joins two lines.
	bareEscape   = regexp.MustCompile(`\\(?:\n|(.))`)
	quotedEscape = regexp.MustCompile(`\\(?:\n|(["\\$\x60]))`)
)

func unquote(value string) string {
	within := func(quote byte) bool { return len(value) > 1 && value[0] == quote && value[len(value)-1] == quote }
	switch {
	case within('\''):
		return value[1 : len(value)-1]
	case within('"'):
		return quotedEscape.ReplaceAllString(value[1:len(value)-1], "$1")
	}
	return bareEscape.ReplaceAllString(value, "$1")
}
