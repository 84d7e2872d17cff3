package script

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// The kernel's limits on symbolic links in a path (path_resolution(7)), and on scripts that
// interpret one another (execve(2)).
const (
	maxSymlinks     = 40
	maxInterpreters = 4
)

// A FileStat is what the security check needs to know about a file.
type FileStat struct {
	Mode   fs.FileMode
	UID    uint32
	Target string // the target of a symbolic link
}

// Files is the file system that the security check reads. The configuration loader and the
// executor run the same check; tests of the loader describe a machine through these functions.
type Files struct {
	// Lstat describes a file without following a symbolic link.
	Lstat func(path string) (FileStat, error)
	// Head returns the first bytes of a file. It may be nil.
	Head func(path string) ([]byte, error)
	// LookPath finds a command in PATH. It may be nil.
	LookPath func(name string) (string, error)
}

// A Path is the result of following a path from the root directory.
type Path struct {
	// File is the file at the end of the path.
	File FileStat
	// Resolved is the path of File, without symbolic links.
	Resolved string
	// Unsafe names the first part of the path that a user other than root could change, and says
	// why. It is "" if there is none.
	Unsafe string
}

// Walk follows an absolute path, through symbolic links. Each part must be owned by root, and
// must not be writable by group or others (keepalived.conf(5), enable_script_security). A sticky
// directory may be writable, because only root can replace root's files in it.
func (f Files) Walk(path string) (Path, error) {
	var p Path
	at, links := "/", 0
	for parts := append([]string{""}, SplitPath(path)...); len(parts) > 0; {
		next := filepath.Join(at, parts[0]) // Join is also right for "..", because at has no links
		parts = parts[1:]
		st, err := f.Lstat(next)
		if err != nil {
			return Path{}, &fs.PathError{Op: "examine", Path: next, Err: reason(err)}
		}
		p.Unsafe = cmp.Or(p.Unsafe, changeable(next, st))
		switch {
		case st.Mode&fs.ModeSymlink != 0:
			links++
			if links > maxSymlinks {
				return Path{}, &fs.PathError{Op: "examine", Path: path, Err: syscall.ELOOP}
			}
			if filepath.IsAbs(st.Target) {
				at = "/"
			}
			// The empty part is the directory that the target starts from, in case it has no other.
			parts = slices.Concat([]string{""}, SplitPath(st.Target), parts)
		case len(parts) > 0 && !st.Mode.IsDir():
			return Path{}, &fs.PathError{Op: "examine", Path: next, Err: syscall.ENOTDIR}
		default:
			at, p.File = next, st
		}
	}
	p.Resolved = at
	return p, nil
}

// changeable says why a user other than root could change one file, or returns "".
func changeable(path string, st FileStat) string {
	switch {
	case st.Mode&fs.ModeSymlink != 0 && st.UID == 0: // a link's mode means nothing
	case st.UID != 0:
		return path + " is not owned by root"
	case st.Mode&0o022 != 0 && (!st.Mode.IsDir() || st.Mode&fs.ModeSticky == 0):
		return path + " is writable by group or others"
	}
	return ""
}

// SplitPath returns the names between the slashes of a path.
func SplitPath(path string) []string {
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}

// Unsafe says how a user other than root could change what root executes in a command, or returns
// "". program is the result of Walk for path, and asRoot says whether root starts the command.
func (f Files) Unsafe(program Path, path string, args []string, asRoot bool) string {
	setuidRoot := program.File.Mode&fs.ModeSetuid != 0 && program.File.UID == 0
	switch {
	case !asRoot && !setuidRoot:
		return ""
	case program.Unsafe != "" || !asRoot:
		return program.Unsafe
	}
	// A named path that does not exist, or is a socket or a device, is not executed.
	for _, named := range f.NamedPaths(path, args) {
		if p, err := f.Walk(named); err == nil && p.Unsafe != "" && (p.File.Mode.IsRegular() || p.File.Mode.IsDir()) {
			return p.Unsafe
		}
	}
	return ""
}

// NamedPaths returns the absolute paths that a command names besides its program: the program's
// interpreters, their arguments, and paths in the command's arguments, such as the script in
// sh -c "/etc/check.sh 1". A user who can change one of these files controls the command.
func (f Files) NamedPaths(program string, args []string) []string {
	var paths []string
	for i := 0; i < maxInterpreters && f.Head != nil; i++ {
		first, err := f.Head(program)
		line, found := strings.CutPrefix(string(first), "#!")
		if err != nil || !found {
			break
		}
		line, _, _ = strings.Cut(line, "\n")
		words := strings.Fields(line)
		if len(words) == 0 {
			break
		}
		program = words[0]
		paths = append(paths, program)
		for _, word := range words[1:] {
			paths = append(paths, pathsIn(word)...)
			// env runs its first argument that is neither an option nor a variable.
			if filepath.Base(words[0]) == "env" && f.LookPath != nil && !strings.ContainsAny(word, "-=/") {
				if found, err := f.LookPath(word); err == nil {
					program = found
					paths = append(paths, found)
				}
				break
			}
		}
	}
	for _, arg := range args {
		paths = append(paths, pathsIn(arg)...)
	}
	return paths
}

// pathsIn returns the words of one argument that look like absolute paths.
func pathsIn(arg string) []string {
	var paths []string
	for _, word := range append(strings.FieldsFunc(arg, func(r rune) bool { return strings.ContainsRune(" \t\n\"'`;|&()<>=$,", r) }), arg) {
		if filepath.IsAbs(word) && !slices.Contains(paths, word) {
			paths = append(paths, word)
		}
	}
	return paths
}

// checkSecurity enforces enable_script_security on this machine, before each run.
func checkSecurity(path string, args []string, uid int) error {
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%s: is not an absolute path", path)
	}
	files := Files{Lstat: Lstat, Head: Head, LookPath: LookupCommand}
	program, err := files.Walk(path)
	if err != nil {
		return err
	}
	if !program.File.Mode.IsRegular() {
		return fmt.Errorf("%s: is not a regular file", path)
	}
	if unsafe := files.Unsafe(program, path, args, uid == 0); unsafe != "" {
		return fmt.Errorf("%s is insecure: %s", path, unsafe)
	}
	return nil
}

// Lstat is [Files].Lstat for this machine.
func Lstat(path string) (FileStat, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return FileStat{}, err
	}
	st := FileStat{Mode: info.Mode(), UID: info.Sys().(*syscall.Stat_t).Uid}
	if info.Mode()&fs.ModeSymlink != 0 {
		st.Target, err = os.Readlink(path)
	}
	return st, err
}

// Head is [Files].Head for this machine. It reads as much as the kernel reads of a "#!" line.
func Head(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 256))
}

// reason strips the operation and the path from an error of package os.
func reason(err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err
	}
	return err
}
