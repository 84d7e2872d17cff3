package main

import (
	"path/filepath"
	goruntime "runtime"

	"github.com/raftvip/raftvip/internal/lab/overlay"
)

// bubbleRand is SplitMix64 (Steele, Lea and Flood, 2014). Its start is fixed: the seed decides
// on faults and latencies, and with those on who draws which number.
const bubbleRand = `
var bubbleRandState uint64

//go:nosplit
func bubbleRand() uint64 {
	bubbleRandState += 0x9e3779b97f4a7c15
	z := bubbleRandState
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
`

// stableHash has all keys collide that may be addresses. That works for maps of some hundreds.
const stableHash = `
func stableHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	if kind := typ.Key.Kind(); kind == abi.Pointer || kind == abi.Interface {
		return seed
	}
	return typ.Hasher(key, seed)
}
`

// patches make a synctest bubble deterministic on one processor.
// They are for Go 1.26; one that does not fit another version is an error.
func patches(goroot string) (all []overlay.Patch) {
	patch := func(file, old, new string) { all = append(all, overlay.Patch{File: file, Old: old, New: new}) }
	after := func(file, old, more string) { patch(file, old, old+more) }
	runtime := func(file string) string { return filepath.Join(goroot, "src", "runtime", file) }
	maps := func(file string) string { return filepath.Join(goroot, "src", "internal", "runtime", "maps", file) }

	// A goroutine runs until it blocks, however long that or a system call takes in real time.
	after(runtime("proc.go"), "func retake(now int64) uint32 {", " if true { return 0 }")
	patch(runtime("proc.go"), "pp.schedtick%61 == 0", "false")
	after(runtime("sema.go"), "func internal_sync_nanotime() int64 {", " if b := getg().bubble; b != nil { return b.now }")

	// Virtual time passes while a mutex is waited for: crypto/tls holds some across reads.
	after(runtime("runtime2.go"), "var isIdleInSynctest = [len(waitReasonStrings)]bool{",
		"waitReasonSyncMutexLock: true, waitReasonSyncRWMutexLock: true, waitReasonSyncRWMutexRLock: true,")

	// What Go leaves to chance: math/rand, select, timers of one instant, and the order of maps.
	patch(runtime("rand.go"), "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})")
	after(runtime("rand.go"), "func rand() uint64 {", " if g := getg(); g.bubble != nil && g == g.m.curg { return bubbleRand() }")
	patch(runtime("rand.go"), "", bubbleRand)
	patch(runtime("select.go"), "cheaprandn(", "randn(")
	patch(runtime("time.go"), "t.rand = cheaprand()", "t.rand = uint32(bubbleRand())")
	for _, file := range []string{"map.go", "runtime.go", "runtime_fast64.go", "table.go"} {
		patch(maps(file), "typ.Hasher(", "stableHash(typ, ")
	}
	patch(maps("map.go"), "", stableHash)

	// Nobody forges or listens here, and the curves of TLS would take a quarter of the time.
	crypto := func(file string) string { return filepath.Join(goroot, "src", "crypto", file) }
	after(crypto("ecdh/x25519.go"), "func x25519ScalarMult(dst, scalar, point []byte) {", " if true { dst[0] = 1; return }")
	after(crypto("ed25519/ed25519.go"), "func VerifyWithOptions(publicKey PublicKey, message, sig []byte, opts *Options) error {", " if true { return nil }")
	after(crypto("ed25519/ed25519.go"), "opts crypto.SignerOpts) (signature []byte, err error) {", " if true { return make([]byte, SignatureSize), nil }")

	// Growing the stacks of new goroutines would take a tenth of the time.
	patch(runtime("stack.go"), "var startingStackSize uint32 = fixedStack", "var startingStackSize uint32 = 16 << 10")

	// The simulation decides how long a sync takes, and whether a write fails.
	system := func(file string) string { return filepath.Join(goroot, "src", "syscall", file) }
	hook := func(sync string) string { return " if err = DiskHook(fd, " + sync + "); err != nil { return }" }
	calls := system("zsyscall_linux_" + goruntime.GOARCH + ".go")
	after(calls, "func Fsync(fd int) (err error) {", hook("true"))
	after(calls, "func Fdatasync(fd int) (err error) {", hook("true"))
	after(calls, "func pwrite(fd int, p []byte, offset int64) (n int, err error) {", hook("false"))
	patch(calls, "", "var DiskHook = func(fd int, sync bool) error { return nil }")
	patch("internal/lab/cmd/sim/disk_test.go", `panic("the command sim replaces this line")`, "syscall.DiskHook = hook")
	patch("internal/lab/differential/disk.go", "_ = hook // the command sim replaces this line", "syscall.DiskHook = hook")
	for _, file := range []string{"votestore.go", "groupvotes.go", "probe.go"} { // x/sys bypasses package syscall
		patch("cluster/store/"+file, "unix.Fdatasync(int(f.Fd()))", "f.Sync()")
		patch("cluster/store/"+file, "", "var _ = unix.Fdatasync")
	}
	return all
}
