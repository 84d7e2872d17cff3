package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// boot runs the suites in a guest without a network card, and returns what its console said.
func boot(ctx context.Context, o options, k kernel, suites []suite) (string, error) {
	work, err := os.MkdirTemp("", "raftvip-vmtest-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	if err := assemble(ctx, o, k, suites, work); err != nil {
		return "", err
	}
	log := filepath.Join(o.dir, k.name+".log")
	// QEMU 7.2 corrupts the flags after cmpxchg16b, which the kernel's allocator would use.
	cpu := "Westmere,-cx16"
	if k.release == userlandRelease { // its suites start HAProxy, which needs cmpxchg16b
		cpu = "Westmere"
	}
	args, console := []string{"qemu-system-x86_64", "-cpu", cpu}, "ttyS0"
	if k.arch == "arm64" {
		args, console = []string{"qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a57"}, "ttyAMA0"
	}
	// One processor: with two, QEMU 7.2 goes on running code that the kernel has patched.
	args = append(args, "-accel", "tcg", "-m", "3G", "-nodefaults", "-display", "none", "-no-reboot",
		"-serial", "file:"+log, "-kernel", "vmlinuz", "-initrd", "initramfs",
		// A kernel that stalls or has a fault ends the guest. Without random addresses QEMU
		// translates a library once; mitigations only slow emulation down.
		"-append", "console="+console+" loglevel=3 panic=-1 oops=panic softlockup_panic=1 norandmaps mitigations=off cryptomgr.notests")
	// An instruction takes a nanosecond, and idle time is skipped.
	args = append(args, "-icount", "shift=0,sleep=off", "-rtc", "clock=vm")
	fmt.Fprintf(os.Stderr, "running %s on kernel %s; its console is in %s\n", k.suites, k.name, log)
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if _, err := command(ctx, work, args...); ctx.Err() != nil {
		return "", fmt.Errorf("the guest was ended: %w", context.Cause(ctx))
	} else if err != nil {
		return "", err
	}
	text, err := os.ReadFile(log)
	return strings.ReplaceAll(string(text), "\r", ""), err
}
