package group

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Limits for one value on a Raft connection. They are checked before decoding, because the decoder
// allocates eight bytes or more for each one-byte nil.
const (
	// maxWireElements limits the total number of list and map elements in a message.
	maxWireElements = 16 << 10
	maxWireDepth    = 8
	// maxAppend limits an AppendEntries request in bytes, and maxSmall any other message.
	maxAppend = 8 << 20
	maxSmall  = 256 << 10
)

var (
	errWireSize  = errors.New("message is too long")
	errWireShape = errors.New("message has too many elements")
)

// The codecs are shared, because each new one inspects every type by reflection. requestCodec
// encodes times as Raft's own transport does.
var (
	plainCodec   = &codec.MsgpackHandle{}
	requestCodec = func() *codec.MsgpackHandle {
		h := &codec.MsgpackHandle{}
		h.TimeNotBuiltin = true
		return h
	}()
)

// readStep is how many bytes readValue allocates before they have arrived.
const readStep = 512

// readValue returns the bytes of one msgpack value from r, without decoding it or reading past it.
// grow, if not nil, is called before the value exceeds maxSmall.
func readValue(r io.Reader, limit int, grow func() error) ([]byte, error) {
	var buf []byte
	take := func(n int) ([]byte, error) {
		at := len(buf)
		if n < 0 || n > limit-at {
			return nil, fmt.Errorf("%w: over %d bytes", errWireSize, limit)
		}
		outgrows := at <= maxSmall && at+n > maxSmall
		if outgrows && grow != nil {
			if err := grow(); err != nil {
				return nil, err
			}
		}
		// Allocate according to the bytes received, not the announced size.
		for has := at; has < at+n; has = len(buf) {
			buf = slices.Grow(buf, min(at+n-has, max(has, readStep)))
			buf = buf[:min(at+n, cap(buf))]
			if _, err := io.ReadFull(r, buf[has:]); errors.Is(err, io.EOF) {
				return nil, io.ErrUnexpectedEOF
			} else if err != nil {
				return nil, err
			}
		}
		return buf[at:], nil
	}
	size := func(bytes int) (int, error) {
		b, err := take(bytes)
		n := 0
		for _, v := range b {
			if n > limit {
				break
			}
			n = n<<8 | int(v)
		}
		return n, err
	}
	left, elements := []int{1}, 0 // left counts the values still expected in each open list or map
	for len(left) > 0 {
		if left[len(left)-1] == 0 {
			left = left[:len(left)-1]
			continue
		}
		left[len(left)-1]--
		b, err := take(1)
		if err != nil {
			return nil, err
		}
		kind := b[0]
		body, children := 0, 0
		switch {
		case kind <= 0x7f, kind >= 0xe0, kind == 0xc0, kind == 0xc2, kind == 0xc3:
		case kind <= 0x8f:
			children = 2 * int(kind&0x0f)
		case kind <= 0x9f:
			children = int(kind & 0x0f)
		case kind <= 0xbf:
			body = int(kind & 0x1f)
		case kind >= 0xc4 && kind <= 0xc6: // bin
			body, err = size(1 << (kind - 0xc4))
		case kind >= 0xc7 && kind <= 0xc9: // ext, with a byte for its type
			body, err = size(1 << (kind - 0xc7))
			body++
		case kind == 0xca, kind == 0xce, kind == 0xd2:
			body = 4
		case kind == 0xcb, kind == 0xcf, kind == 0xd3:
			body = 8
		case kind == 0xcc, kind == 0xd0:
			body = 1
		case kind == 0xcd, kind == 0xd1:
			body = 2
		case kind >= 0xd4 && kind <= 0xd8: // ext of 1, 2, 4, 8, 16 bytes
			body = 1 + 1<<(kind-0xd4)
		case kind >= 0xd9 && kind <= 0xdb: // str
			body, err = size(1 << (kind - 0xd9))
		case kind == 0xdc, kind == 0xdd: // list
			children, err = size(2 << (kind - 0xdc))
		case kind == 0xde, kind == 0xdf: // map
			children, err = size(2 << (kind - 0xde))
			children *= 2
		default:
			err = fmt.Errorf("byte %#x does not start a msgpack value", kind)
		}
		if err != nil {
			return nil, err
		}
		if _, err := take(body); err != nil {
			return nil, err
		}
		elements += children
		tooMany := elements > maxWireElements || children > maxWireElements
		if tooMany || len(left) > maxWireDepth {
			return nil, fmt.Errorf("%w: the limits are %d elements and a depth of %d", errWireShape, maxWireElements, maxWireDepth)
		}
		left = append(left, children)
	}
	return buf, nil
}
