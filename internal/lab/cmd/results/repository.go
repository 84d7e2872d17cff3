package main

import (
	"bytes"
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// This file finds out whether the code that a suite tests has changed.

// A scope is the code that a suite tests: Go packages with all that they import, and directories. Tests and docs are no part of it.
type scope struct{ packages, directory string }

// product is the scope of each suite that narrower lacks.
var product = scope{"./cmd/...", "deploy"}

var narrower = map[string]scope{
	"model":        {directory: "internal/lab/model"},
	"sim":          {packages: "./cluster/group"},
	"aws-client":   {packages: "./internal/testutil/cloudfake"},
	"cloud-sdks":   {packages: "./internal/testutil/cloudfake"},
	"cloud-fields": {packages: "./cmd/raftvip-cloud"},
	"neutron":      {packages: "./cmd/raftvip-cloud"},
	"exabgp":       {packages: "./cmd/raftvip-bgp"},
}

// A release changes these files after its suites have run.
var changedByRelease = []string{"internal/sys/buildinfo/buildinfo.go", "deploy/previous-release"}

// A repository caches the answers of go and git.
type repository struct {
	dir     string
	answers map[string][]string // the lines, by command
}

func newRepository(dir string) repository { return repository{dir, make(map[string][]string)} }

func (r repository) ask(argv ...string) ([]string, error) {
	key := strings.Join(argv, " ")
	if lines, known := r.answers[key]; known {
		return lines, nil
	}
	var problems bytes.Buffer
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Stderr = r.dir, &problems
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", key, err, strings.TrimSpace(problems.String()))
	}
	r.answers[key] = strings.FieldsFunc(string(out), func(c rune) bool { return c == '\n' })
	return r.answers[key], nil
}

// sources lists the directories of the module's packages that some packages are built from, and the files that they embed.
func (r repository) sources(packages string) (paths []string, err error) {
	const format = `{{if and .Module .Module.Main}}{{$dir := slice .ImportPath (len .Module.Path)}}.{{$dir}}{{"\n"}}` +
		`{{range .EmbedFiles}}.{{$dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	if packages == "" {
		return nil, nil
	}
	listed, err := r.ask("go", "list", "-deps", "-f", format, packages)
	paths = []string{"go.mod", "Makefile"}
	for _, one := range listed {
		paths = append(paths, path.Clean(one))
	}
	return paths, err
}

// changedSince compares the working tree with a commit.
func (r repository) changedSince(suite, commit string) (bool, error) {
	s, isNarrower := narrower[suite]
	if !isNarrower {
		s = product
	}
	sources, err := r.sources(s.packages)
	if err != nil {
		return false, err
	}
	changed, err := r.ask("git", "diff", "--name-only", "--no-renames", commit, "--")
	return slices.ContainsFunc(changed, func(file string) bool {
		inDirectory := s.directory != "" && strings.HasPrefix(file, s.directory+"/")
		inPackage := path.Ext(file) == ".go" && slices.Contains(sources, path.Dir(file))
		isCode := slices.Contains(sources, file) || (inDirectory || inPackage) && !isTestOrDoc(file)
		return isCode && !slices.Contains(changedByRelease, file)
	}), err
}

func isTestOrDoc(file string) bool {
	return strings.Contains(path.Base(file), "_test.") || path.Ext(file) == ".md"
}
