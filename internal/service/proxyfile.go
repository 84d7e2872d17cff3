package service

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// directives has the arguments of a proxy's configuration lines, by keyword. Each has at least one argument.
type directives map[string][][]string

// add reads the lines of a file. It knows no sections.
func (conf directives) add(text string) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for statement := range strings.Lines(strings.NewReplacer(`"`, "", "'", "", ";", "\n", " {", "\n").Replace(line)) {
			if words := strings.Fields(statement); len(words) > 1 {
				conf[words[0]] = append(conf[words[0]], words[1:])
			}
		}
	}
}

// read returns the configuration that a command line names, and its files with those that they include.
// It leaves out a file that only the proxy can see, as in a container.
func (p proxy) read(line []string) (conf directives, files []string) {
	paths := valuesOf(line, p.fileFlag)
	if paths == nil {
		paths = []string{p.dir}
	}
	conf, seen := make(directives), make(map[string]bool)
	readAll := func(pattern string) {
		matches, _ := filepath.Glob(pattern) // a bad pattern names no file
		for _, file := range matches {
			if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || seen[file] {
				continue
			}
			if text, err := os.ReadFile(file); err == nil {
				seen[file], files = true, append(files, file)
				conf.add(string(text))
			}
		}
	}
	for _, path := range paths {
		readAll(path)
		readAll(filepath.Join(path, p.files))
	}
	for i := 0; i < len(conf["include"]); i++ { // the list grows
		pattern := conf["include"][i][0]
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(filepath.Dir(files[0]), pattern)
		}
		readAll(pattern)
	}
	return conf, files
}

// minLead is the time that a reload and the next requests need before the end of a drain.
const minLead = 2 * time.Second

// lead returns how long before the end of a drain a reload cuts no connection early, or 0 if it never does.
func (p proxy) lead(conf directives) (lead time.Duration) {
	for _, args := range conf[p.cutsAfter] {
		limit, err := time.ParseDuration(args[0])
		if n, notPlain := strconv.Atoi(args[0]); notPlain == nil {
			limit, err = time.Duration(n)*p.unit, nil
		} else if days, notDays := strconv.Atoi(strings.TrimSuffix(args[0], "d")); notDays == nil {
			limit, err = time.Duration(days)*24*time.Hour, nil
		}
		if err != nil || limit > 0 { // a variable may stand for any time
			lead = max(limit, minLead)
		}
	}
	return lead
}

// valuesOf returns the words that follow a flag.
func valuesOf(line []string, flag string) (values []string) {
	for i := 1; i < len(line); i++ {
		if line[i-1] == flag {
			values = append(values, line[i])
		}
	}
	return values
}
