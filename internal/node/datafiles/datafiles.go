// Package datafiles tells raftvip's files in a data directory from those of other programs.
package datafiles

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const identity = "node.json"

// named are the files that any release has written. Each may have a twin that ends in ".new".
var named = []string{
	identity, "secret", "raft", "cluster.json", "seed.json", "base.json", "config.json", "peers.json", "machine.json", "void.json",
	"successor.json", "groups.json", "hooks.json", "addresses.json", "peer-addresses.json", "gateway-none", "doubts.json", "loopback.json",
	"history.json", "register_key", "register_key.pub", "register_known_hosts", left,
}

var (
	stamped = regexp.MustCompile(`^((next|coming|before)-\d{8}-\d{6}\.\d{3}|restored-\d+)$`)
	// staying are neither a node's data nor another program's.
	staying = regexp.MustCompile(`^(lock|lost\+found|reset-\d{8}-\d{6}-\d+|\..*)$`)
)

// List returns the names of a node's files, with its identity last, and those of other programs.
func List(dir string) (own, foreign []string, err error) {
	entries, err := os.ReadDir(dir)
	var last []string
	for _, e := range entries {
		switch name := strings.TrimSuffix(e.Name(), ".new"); {
		case e.Name() == identity:
			last = []string{identity}
		case slices.Contains(named, name), stamped.MatchString(name):
			own = append(own, e.Name())
		case !staying.MatchString(e.Name()):
			foreign = append(foreign, e.Name())
		}
	}
	return append(own, last...), foreign, err
}

// Move moves a node's files to another directory. The identity goes last, so that an interrupted move can
// be repeated, and a new node never finds an old log.
func Move(dir, to string) error {
	own, _, err := List(dir)
	if err = errors.Join(err, os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	for _, name := range own {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}
