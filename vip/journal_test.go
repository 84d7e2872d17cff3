package vip

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
)

// FuzzJournal: a damaged journal is refused by its name, and names no address to delete.
func FuzzJournal(f *testing.F) {
	f.Add(`{"version":1,"boot_id":"BOOT","netns":"NETNS","addresses":[{"address":"192.0.2.1/24","link":"eth0","index":2}]}`)
	path := filepath.Join(f.TempDir(), "addresses.json")
	here := strings.NewReplacer("BOOT", boottime.BootID(), "NETNS", netnsID())
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(here.Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
		entries, err := readJournal(path)
		if err != nil && !strings.Contains(err.Error(), path) || len(entries) > 0 && (err != nil || !strings.Contains(text, "BOOT")) {
			t.Errorf("%v, %v", entries, err)
		}
	})
}

func TestJournalDoesNotWaitForASlowDisk(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		j := NewJournal(filepath.Join(t.TempDir(), "addresses.json"))
		j.writer.Start(func() error { time.Sleep(time.Minute); return nil }) // a write that hangs
		synctest.Wait()
		a, b := linkAddr{2, netip.MustParsePrefix("192.0.2.1/24")}, linkAddr{2, netip.MustParsePrefix("192.0.2.2/24")}
		began := time.Now()
		err := errors.Join(j.add(map[linkAddr]string{a: "eth0", b: "eth0"}), j.remove([]linkAddr{a}))
		if took := time.Since(began); err != nil || took != journalWait || !j.has(b) {
			t.Errorf("took %v: %v", took, err)
		}
		if err := j.flush(time.Hour); err != nil {
			t.Fatal(err)
		}
		if entries, err := readJournal(j.path); err != nil || len(entries) != 1 || entries[0].Address != b.prefix {
			t.Errorf("the file has %v: %v", entries, err)
		}
	})
}
