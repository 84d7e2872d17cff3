package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"

	"github.com/raftvip/raftvip/internal/sys/boltcheck"
)

// If the newer of its two meta pages is not valid, bbolt uses the older one, and so undoes a commit. That is right
// if a power loss has torn the write, because nothing was acknowledged. After damage it loses entries. A mark beside
// the file tells the two apart: it has the number of a commit that was complete. It is not synced, and may be old.

const markSuffix = ".commit"

// noteCommit writes the mark of a bbolt file. A failure only leaves the older mark, or none.
func noteCommit(path string) {
	db, err := os.Open(path)
	if err != nil {
		return
	}
	defer db.Close()
	meta, err := boltcheck.ReadMeta(db)
	if err != nil {
		return
	}
	mark, err := os.OpenFile(path+markSuffix, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer mark.Close()
	number := binary.BigEndian.AppendUint64(nil, meta.Transaction)
	_, _ = mark.Write(append(number, checksum(number)...))
}

// lostCommit returns an error if a damaged meta page has undone a complete commit.
func lostCommit(path string, meta boltcheck.Meta) error {
	mark, _ := os.ReadFile(path + markSuffix) // without a mark, the write counts as torn
	if !meta.Alone || len(mark) < 8 || !bytes.Equal(mark[8:], checksum(mark[:8])) {
		return nil
	}
	if complete := binary.BigEndian.Uint64(mark); complete > meta.Transaction {
		return fmt.Errorf("the meta page of commit %d is damaged", complete)
	}
	return nil
}
