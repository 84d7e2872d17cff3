package main

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed fetch.sh init.sh
var scripts embed.FS

// command runs a program in a directory and returns its output. The error has its messages.
func command(ctx context.Context, dir string, args ...string) (string, error) {
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &messages
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", args[0], err, bytes.TrimSpace(messages.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// fetch returns the directory with what fetch.sh makes of a part, and runs it if there is none.
func fetch(ctx context.Context, cache, part, release, arch string) (string, error) {
	script, err := scripts.ReadFile("fetch.sh")
	if err != nil {
		return "", err
	}
	// The checksum makes a new list of packages or modules take effect.
	dir := filepath.Join(cache, fmt.Sprintf("%s-%s-%s-%08x", part, release, arch, crc32.ChecksumIEEE(script)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	fmt.Fprintf(os.Stderr, "fetching the %s of Debian %s for %s ...\n", part, release, arch)
	_, err = command(ctx, "", "bash", "-c", string(script), "fetch.sh", part, release, arch, dir)
	return dir, err
}

// userlandRelease gives every guest the same programs, so that only the kernel differs.
const userlandRelease = "bookworm"

// assemble writes vmlinuz and an initramfs that runs the suites to the directory work.
func assemble(ctx context.Context, o options, k kernel, suites []suite, work string) error {
	linux, err := fetch(ctx, o.dir, "kernel", k.release, k.arch)
	if err != nil {
		return err
	}
	userland, err := fetch(ctx, o.dir, "userland", userlandRelease, k.arch)
	if err != nil {
		return err
	}
	script, err := scripts.ReadFile("init.sh")
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "building the tests for %s ...\n", k.arch)
	built := filepath.Join(o.dir, "tests-"+k.arch) // kept, so that go links only what has changed
	files, hasSystem := []string{}, false
	for _, s := range suites {
		programs, err := build(ctx, s, k.arch, built)
		if err != nil {
			return err
		}
		files = append(files, programs...)
		if o.run != "" {
			s.run = o.run
		}
		enter := ""
		if s.needs == machines {
			enter = "in_debian"
		}
		if s.needs == machines && !hasSystem { // all such suites are in one package, and share it
			if err := addSystem(ctx, o, k, s, built, work); err != nil {
				return err
			}
			hasSystem = true
		}
		script = fmt.Appendf(script, "suite %s /%s '%s' %s\n", s.name, programs[0], s.run, enter)
	}
	if err := os.WriteFile(filepath.Join(work, "init"), append(script, "finish\n"...), 0o755); err != nil {
		return err
	}
	// Linux unpacks archives that follow one another into one tree.
	const pack = `set -eo pipefail; ln -s "$1/vmlinuz" .
{ cat "$1/files.cpio" "$2/files.cpio"; echo init | cpio -oH newc; printf '%s\n' "${@:4}" | sort -u | cpio -oH newc -D "$3"; } >> initramfs`
	_, err = command(ctx, work, append([]string{"bash", "-c", pack, "pack", linux, userland, built}, files...)...)
	return err
}

// addSystem begins the initramfs with Debian below /debian. A guest has no compiler, so the suite's tests
// first run here to build the package and the previous release.
func addSystem(ctx context.Context, o options, k kernel, s suite, built, work string) error {
	system, err := fetch(ctx, o.dir, "system", userlandRelease, k.arch)
	if err != nil {
		return err
	}
	const pack = `set -eo pipefail; system=$1 built=$2 work=$3 pkg=$4
mkdir -p "$work"/debian/{built,src/$pkg}
cp -r --parents docs/recipes "$work/debian/src"
cd "$pkg"
RAFTVIP_NETNS=1 RAFTVIP_BINARY=$built/raftvip RAFTVIP_BUILD_DIR=$work/debian/built "$built/${pkg##*/}.test" -test.run '^TestBuildsForAGuest$' >&2
cd "$work"
rm -r debian/built/{stage,programs}
{ cat "$system/files.cpio"; find debian | cpio -oH newc; } > initramfs`
	_, err = command(ctx, "", "bash", "-c", pack, "pack", system, built, work, s.pkg)
	return err
}

// build compiles what a suite runs into dir and returns the names, that of its tests first.
func build(ctx context.Context, s suite, arch, dir string) ([]string, error) {
	compile := func(name, pkg string, verb ...string) error {
		args := append([]string{"env", "CGO_ENABLED=0", "GOARCH=" + arch, "go"}, verb...)
		_, err := command(ctx, "", append(args, "-trimpath", "-buildvcs=false", "-tags", "vm", "-ldflags", "-s -w", "-o", filepath.Join(dir, name), "./"+pkg)...)
		return err
	}
	tests := filepath.Base(s.pkg) + ".test"
	if err := compile(tests, s.pkg, "test", "-c", "-vet=off"); err != nil || s.needs == nothing {
		return []string{tests}, err
	}
	return []string{tests, "raftvip"}, compile("raftvip", "cmd/raftvip", "build")
}
