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

func (conf directives) named(keyword string) [][]string { return conf[keyword] }

// add reads the lines of a file. It knows no sections and follows no include.
func (conf directives) add(text string) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(strings.NewReplacer(`"`, "", "'", "", ";", " ").Replace(line)); len(words) > 1 {
			conf[words[0]] = append(conf[words[0]], words[1:])
		}
	}
}

// read returns the configuration that a command line names.
func (p proxy) read(line []string) (directives, error) {
	conf, paths := make(directives), valuesOf(line, p.fileFlag)
	if paths == nil {
		paths = []string{p.dir}
	}
	for _, path := range paths {
		files, _ := filepath.Glob(filepath.Join(path, p.files)) // none unless it is a directory
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			files = []string{path}
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			conf.add(string(text))
		}
	}
	return conf, nil
}

// minLead is the time that a reload and the next requests need before the end of a drain.
const minLead = 2 * time.Second

// lead returns how long before the end of a drain a reload cuts no connection early, or 0 if it never does.
func (p proxy) lead(conf directives) (lead time.Duration) {
	for _, args := range conf.named(p.cutsAfter) {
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
