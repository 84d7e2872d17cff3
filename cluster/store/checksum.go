package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"
)

// This file has the checksums of log entries and of JSON files. Each is in a place that releases without
// checksums ignore, and data without one is accepted.

// checksum returns the CRC of its parts.
func checksum(parts ...[]byte) []byte {
	var sum uint32
	for _, part := range parts {
		sum = crc32.Update(sum, crc32.IEEETable, part)
	}
	return binary.BigEndian.AppendUint32(nil, sum)
}

// A checkedLog appends a trailer to the Extensions of each entry that it stores, and verifies and removes it when
// it reads the entry. raftvip puts nothing else there, so an entry without Extensions is from an older release.
type checkedLog struct {
	raft.LogStore
	// path is the bbolt file.
	path string
}

// trailerSize has two bits set, so that one wrong bit cannot make it 0, which would mean no checksum.
const trailerSize = 1 + crc32.Size

func trailerOf(e *raft.Log) []byte {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{byte(e.Type)}, e.Index), e.Term)
	return append([]byte{'c'}, checksum(head, e.Extensions, e.Data)...)
}

// StoreLogs implements raft.LogStore.
func (l checkedLog) StoreLogs(entries []*raft.Log) error {
	stored := make([]*raft.Log, len(entries))
	for i, e := range entries {
		stored[i] = new(*e)
		stored[i].Extensions = slices.Concat(e.Extensions, trailerOf(e))
	}
	if err := l.LogStore.StoreLogs(stored); err != nil {
		return err
	}
	noteCommit(l.path)
	return nil
}

// StoreLog implements raft.LogStore.
func (l checkedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// GetLog implements raft.LogStore.
func (l checkedLog) GetLog(index uint64, into *raft.Log) error {
	_, err := l.get(index, into)
	return err
}

func (l checkedLog) get(index uint64, into *raft.Log) (hasChecksum bool, _ error) {
	var e raft.Log
	switch err := l.LogStore.GetLog(index, &e); {
	case errors.Is(err, raft.ErrLogNotFound):
		return false, err // Raft compares it with ==
	case err != nil:
		return false, fmt.Errorf("%s: %w: entry %d: %w", l.path, ErrLogLost, index, err)
	}
	own := max(len(e.Extensions)-trailerSize, 0)
	trailer := e.Extensions[own:]
	e.Extensions = append([]byte(nil), e.Extensions[:own]...)
	if e.Index != index || len(trailer) > 0 && !bytes.Equal(trailer, trailerOf(&e)) {
		return false, fmt.Errorf("%s: %w: entry %d has a wrong checksum", l.path, ErrLogLost, index)
	}
	*into = e
	return len(trailer) > 0, nil
}

// verify reads all entries, and adds the checksums that are missing.
func (l checkedLog) verify(have extent) error {
	var unchecked []*raft.Log
	for index := have.first; index != 0 && index <= have.last; index++ {
		e := new(raft.Log)
		hasChecksum, err := l.get(index, e)
		switch missing := errors.Is(err, raft.ErrLogNotFound); {
		case missing && index > have.first && index <= have.snapshot: // an installed snapshot can leave a gap
		case missing:
			return fmt.Errorf("%s: %w: entry %d is gone", l.path, ErrLogLost, index)
		case err != nil:
			return err
		case !hasChecksum:
			unchecked = append(unchecked, e)
		}
	}
	if len(unchecked) > 0 {
		_ = l.StoreLogs(unchecked) // a full disk must not prevent the start, and the next one tries again
	}
	return nil
}

// A sealed JSON object begins with sealStart, the checksum of its other fields in hexadecimal, and sealEnd.
const sealStart, sealEnd = "{\n  \"checksum\": \"", "\","

// seal adds a checksum to an indented JSON object.
func seal(object []byte) []byte {
	fields, isObject := bytes.CutPrefix(object, []byte("{\n"))
	if !isObject {
		return object
	}
	return fmt.Appendf(nil, "%s%x%s\n%s", sealStart, checksum(bytes.TrimSpace(fields)), sealEnd, fields)
}

// breaksSeal reports whether a JSON object has a checksum that does not match.
func breaksSeal(object []byte) bool {
	rest, isSealed := bytes.CutPrefix(object, []byte(sealStart))
	sum, fields, _ := bytes.Cut(rest, []byte(sealEnd))
	return isSealed && string(sum) != fmt.Sprintf("%x", checksum(bytes.TrimSpace(fields)))
}
