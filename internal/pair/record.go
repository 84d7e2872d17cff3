package pair

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A Record is what a node must remember of its pair. It includes the pair's definition, because a
// node that restarts alone cannot apply its log before it has the vote.
type Record struct {
	state.Pair
	Position
}

// Peer returns the other node of the pair.
func (r Record) Peer(self string) string {
	if r.Nodes[0] == self {
		return r.Nodes[1]
	}
	return r.Nodes[0]
}

// A Disk stores one Record.
type Disk interface {
	// Load returns the zero Record if none was saved.
	Load() (Record, error)
	// Save returns when the record would survive a power loss. After an error the disk may hold
	// the old or the new record.
	Save(Record) error
}

// A File is a Disk. Its first line has the position and a checksum, and the second the pair as JSON.
// The first line has a fixed length and lies within one sector, so a failover needs only one sync.
type File struct {
	Path string
	// written is the pair that the file is known to hold.
	written state.Pair
}

const positionLine = "raftvip-pair-1 %20d %6s"

func encodeRecord(r Record) (head, body []byte, err error) {
	if body, err = json.Marshal(r.Pair); err != nil {
		return nil, nil, err
	}
	body = append(body, '\n')
	return headOf(r.Position, body), body, nil
}

func headOf(p Position, body []byte) []byte {
	head := fmt.Appendf(nil, positionLine, p.Round, p.Stance)
	return fmt.Appendf(head, " %08x\n", crc32.Update(crc32.ChecksumIEEE(head), crc32.IEEETable, body))
}

func decodeRecord(data []byte) (r Record, err error) {
	head, body, _ := bytes.Cut(data, []byte("\n"))
	if _, err := fmt.Sscanf(string(head), positionLine, &r.Round, &r.Stance); err != nil || !r.Stance.valid() {
		return Record{}, errors.New("the first line is not in a known format")
	}
	if !bytes.HasPrefix(data, headOf(r.Position, body)) {
		return Record{}, errors.New("the checksum is wrong")
	}
	if err := state.DecodeStrictly(body, &r.Pair); err != nil {
		return Record{}, err
	}
	return r, nil
}

// Load implements Disk.
func (f *File) Load() (Record, error) {
	data, err := os.ReadFile(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	r, err := decodeRecord(data)
	if err != nil {
		return Record{}, fmt.Errorf("%s is damaged: %w", f.Path, err)
	}
	return r, nil
}

// Save implements Disk.
func (f *File) Save(r Record) error {
	head, body, err := encodeRecord(r)
	switch {
	case err != nil:
	case r.Pair == f.written:
		err = overwrite(f.Path, head)
	case f.has(body): // a full disk has no room for a new file
		err = errors.Join(overwrite(f.Path, head), atomicfile.SyncDir(filepath.Dir(f.Path)))
	default:
		err = atomicfile.WritePrivately(f.Path, append(head, body...))
	}
	if err != nil {
		f.written = state.Pair{}
		return fmt.Errorf("record the third vote: %w", err)
	}
	f.written = r.Pair
	return nil
}

// has reports whether the file is an intact record with this second line.
func (f *File) has(body []byte) bool {
	data, err := os.ReadFile(f.Path)
	if err == nil {
		_, err = decodeRecord(data)
	}
	return err == nil && bytes.HasSuffix(data, body)
}

// overwrite replaces the start of a file in place, and waits for the disk.
func overwrite(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}
