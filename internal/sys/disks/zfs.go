package disks

import (
	"bytes"
	"context"
	"encoding/binary"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// isLocalPool reports whether a ZFS pool is the boot's. The boot imports the pools of the cache file, and mounts them without fstab.
// A hook's "zpool import" enters a pool there too, so the pool must also be older than the boot's mounts.
func (t *Table) isLocalPool(root fs.FS, pool string) bool {
	cache, _ := fs.ReadFile(root, "etc/zfs/zpool.cache") // without it the boot has no pool
	if !bytes.Contains(cache, cacheEntry(pool)) {
		return false
	}
	if t.poolsMounted == 0 {
		t.poolsMounted = t.askPoolsMounted()
	}
	return importedAt(root, pool) <= t.poolsMounted
}

// cacheEntry returns the pair "name" of a pool's configuration, in the XDR of a name-value list.
func cacheEntry(pool string) []byte {
	const key = "\x00\x00\x00\x04name" + "\x00\x00\x00\x09" + "\x00\x00\x00\x01" // one value of the type string
	return append(binary.BigEndian.AppendUint32([]byte(key), uint32(len(pool))), pool...)
}

// importedAt returns the time since the boot at which the kernel made a pool's statistics, or 0.
func importedAt(root fs.FS, pool string) time.Duration {
	const created = 5 // the field of the first line, in nanoseconds
	stats, _ := fs.ReadFile(root, "proc/spl/kstat/zfs/"+pool+"/iostats")
	if fields := strings.Fields(string(stats)); len(fields) > created {
		nanoseconds, _ := strconv.ParseInt(fields[created], 10, 64) // the kernel has written it
		return time.Duration(nanoseconds)
	}
	return 0
}

// askPoolsMounted returns the time since the boot at which "zfs mount -a" ended. If that is unknown it returns 0, and every import was later.
func (t *Table) askPoolsMounted() time.Duration {
	if t.Root != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	text, _ := systemctl.Run(ctx, "show", "--value", "--property=ActiveEnterTimestampMonotonic", "zfs-mount.service")
	microseconds, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return time.Duration(microseconds) * time.Microsecond
}
