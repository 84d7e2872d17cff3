// Package boltcheck verifies the structure of a bbolt file before bbolt reads it.
//
// bbolt trusts its pages. A wrong count hides entries, a wrong page number makes it loop for ever, and a wrong free
// list lets it overwrite data. Its own Tx.Check follows the same pointers, in a goroutine whose faults no caller can
// catch. This package only reads byte slices, and checks each length first. It does not look into values.
package boltcheck

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
)

// The layout of format version 2. bbolt writes in the machine's byte order.
const (
	magic, version = 0xED0CDAED, 2
	// A page has its number, flags, the count of its elements, and the count of further pages.
	pageHeader = 8 + 2 + 2 + 4
	// A meta page goes on with magic, version, page size, flags, root bucket, free list, pages, transaction and checksum.
	metaSize = pageHeader + 4*4 + bucketHeader + 4*8
	// A bucket has the number of its root page, or 0 if that page follows, and a sequence.
	bucketHeader = 8 + 8
	elementSize  = 16

	branchPage, leafPage, freelistPage = 0x01, 0x02, 0x10
	bucketElement                      = 0x01
	noFreelist                         = math.MaxUint64
	// longFreelist is the count of a free list whose real count is its first element.
	longFreelist = math.MaxUint16

	minPageSize, maxPageSize = 1 << 10, 1 << 24
)

var order = binary.NativeEndian

// ErrNoMeta means that no meta page is valid: the file is damaged, or has another format.
var ErrNoMeta = errors.New("no meta page is valid")

// A Meta is the newest valid meta page of a file. bbolt uses that one.
type Meta struct {
	// Transaction counts the commits.
	Transaction uint64
	// Alone is set if the other meta page is not valid. It may have been the newer one.
	Alone bool

	pageSize, root, freelist, pages uint64
}

// ReadMeta returns the newest valid meta page.
func ReadMeta(f io.ReaderAt) (Meta, error) {
	first, hasFirst, err := metaAt(f, 0)
	if err != nil {
		return first, err
	}
	for size := uint64(minPageSize); size <= maxPageSize; size *= 2 {
		if hasFirst && size != first.pageSize {
			continue
		}
		second, hasSecond, err := metaAt(f, size)
		switch {
		case err != nil:
			return second, err
		case !hasSecond || second.pageSize != size:
		case hasFirst && first.Transaction >= second.Transaction:
			return first, nil
		default:
			second.Alone = !hasFirst
			return second, nil
		}
	}
	if !hasFirst {
		return first, ErrNoMeta
	}
	first.Alone = true
	return first, nil
}

func metaAt(f io.ReaderAt, offset uint64) (m Meta, valid bool, _ error) {
	b := make([]byte, metaSize)
	if _, err := f.ReadAt(b, int64(offset)); errors.Is(err, io.EOF) {
		return m, false, nil
	} else if err != nil {
		return m, false, err
	}
	b = b[pageHeader:]
	sum := fnv.New64a()
	sum.Write(b[:56])
	m = Meta{pageSize: uint64(order.Uint32(b[8:])), root: order.Uint64(b[16:]), freelist: order.Uint64(b[32:]), pages: order.Uint64(b[40:]), Transaction: order.Uint64(b[48:])}
	isBolt := order.Uint32(b) == magic && order.Uint32(b[4:]) == version && m.pageSize >= minPageSize && m.pageSize <= maxPageSize
	return m, isBolt && order.Uint64(b[56:]) == sum.Sum64(), nil
}

// Check verifies every page that a meta page leads to. size is that of the file.
func Check(f io.ReaderAt, size int64, m Meta) error {
	if m.pages > uint64(size)/m.pageSize {
		return fmt.Errorf("the file is cut short: it has %d of %d bytes", size, m.pages*m.pageSize)
	}
	w := walk{file: f, Meta: m, used: make([]bool, m.pages)}
	if err := w.free(); err != nil {
		return err
	}
	return w.tree(m.root, nil, nil, true)
}

// A walk visits each page once, so it ends even if the pages form a loop.
type walk struct {
	file io.ReaderAt
	Meta
	used []bool
}

func damaged(page uint64, what string) error { return fmt.Errorf("page %d is damaged: %s", page, what) }

// use marks a page as in use or free. No page is both, or in use twice.
func (w *walk) use(page uint64) error {
	if page < 2 || page >= w.pages || w.used[page] {
		return fmt.Errorf("a page is damaged: it refers to page %d, which does not exist or has another use", page)
	}
	w.used[page] = true
	return nil
}

// read returns a page, with the further ones that belong to it.
func (w *walk) read(page uint64) ([]byte, error) {
	if err := w.use(page); err != nil {
		return nil, err
	}
	head := make([]byte, pageHeader)
	if _, err := w.file.ReadAt(head, int64(page*w.pageSize)); err != nil {
		return nil, err
	}
	if order.Uint64(head) != page {
		return nil, damaged(page, "it has another number")
	}
	further := uint64(order.Uint32(head[12:]))
	for i := range further {
		if err := w.use(page + 1 + i); err != nil {
			return nil, err
		}
	}
	b := make([]byte, (1+further)*w.pageSize)
	_, err := w.file.ReadAt(b, int64(page*w.pageSize))
	return b, err
}

func flagsOf(page []byte) uint16 { return order.Uint16(page[8:]) }
func countOf(page []byte) uint64 { return uint64(order.Uint16(page[10:])) }

// free marks the pages of the free list.
func (w *walk) free() error {
	if w.freelist == noFreelist {
		return nil
	}
	b, err := w.read(w.freelist)
	if err != nil {
		return err
	}
	count, list := countOf(b), b[pageHeader:]
	if count == longFreelist {
		count, list = order.Uint64(list), list[8:]
	}
	if flagsOf(b) != freelistPage || count > uint64(len(list)/8) {
		return damaged(w.freelist, "it is no list of free pages")
	}
	for i := range count {
		if err := w.use(order.Uint64(list[8*i:])); err != nil {
			return err
		}
	}
	return nil
}

// An element is a key with a child page, or with a value.
type element struct {
	key, value []byte
	child      uint64
	isBucket   bool
}

// elementsOf parses a branch or a leaf. bbolt writes the keys and values directly behind the elements, without gaps,
// and leaves the rest empty. A wrong count or length breaks that pattern.
func elementsOf(page []byte) (all []element, ok bool) {
	count, isBranch := countOf(page), flagsOf(page) == branchPage
	next := pageHeader + count*elementSize
	if !isBranch && flagsOf(page) != leafPage || next > uint64(len(page)) {
		return nil, false
	}
	for at := uint64(pageHeader); uint64(len(all)) < count; at += elementSize {
		word := func(i uint64) uint64 { return uint64(order.Uint32(page[at+4*i:])) }
		var e element
		flags, offset, keySize, valueSize := word(0), word(1), word(2), word(3)
		if isBranch {
			flags, offset, keySize, valueSize, e.child = 0, word(0), word(1), 0, order.Uint64(page[at+8:])
		}
		end := next + keySize + valueSize
		if flags > bucketElement || at+offset != next || keySize == 0 || end > uint64(len(page)) {
			return nil, false
		}
		e.key, e.value, e.isBucket = page[next:next+keySize], page[next+keySize:end], flags == bucketElement
		all, next = append(all, e), end
	}
	return all, len(bytes.TrimLeft(page[next:], "\x00")) == 0
}

// tree verifies a page and those below it. Its keys must be from low up to, but without, high; nil is no limit.
func (w *walk) tree(page uint64, low, high []byte, isRoot bool) error {
	b, err := w.read(page)
	if err != nil {
		return err
	}
	if mayBeEmpty := isRoot && flagsOf(b) == leafPage; countOf(b) == 0 && !mayBeEmpty {
		return damaged(page, "it is empty")
	}
	return w.content(page, b, low, high)
}

// content verifies the elements in b, which is a page or lies in one.
func (w *walk) content(page uint64, b, low, high []byte) error {
	all, ok := elementsOf(b)
	if !ok {
		return damaged(page, "its elements do not fit together")
	}
	for i, e := range all {
		limit := high
		if i+1 < len(all) {
			limit = all[i+1].key
		}
		var err error
		switch {
		case bytes.Compare(e.key, low) < 0, limit != nil && bytes.Compare(e.key, limit) >= 0:
			err = damaged(page, "its keys are out of order")
		case flagsOf(b) == branchPage:
			err = w.tree(e.child, e.key, limit, false)
		case e.isBucket:
			err = w.bucket(page, e.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bucket verifies the bucket that a value of a page describes.
func (w *walk) bucket(page uint64, value []byte) error {
	switch {
	case len(value) == bucketHeader:
		return w.tree(order.Uint64(value), nil, nil, true)
	case len(value) < bucketHeader+pageHeader, order.Uint64(value) != 0, flagsOf(value[bucketHeader:]) != leafPage:
		return damaged(page, "it has a bucket that cannot be read")
	}
	return w.content(page, value[bucketHeader:], nil, nil)
}
