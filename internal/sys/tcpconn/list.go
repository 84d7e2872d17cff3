package tcpconn

import (
	"iter"
	"slices"

	"github.com/raftvip/raftvip/internal/wait"
)

// A busy machine has hundreds of thousands of connections. These functions rest while they walk such a list,
// and avoid copies. A result may share its memory with an argument, so neither may be changed.

// Paced yields the connections, with the rests of a wait.Pacer.
func Paced(conns []Conn) iter.Seq[Conn] {
	return func(yield func(Conn) bool) {
		var pace wait.Pacer
		for _, c := range conns {
			if pace.Rest(); !yield(c) {
				return
			}
		}
	}
}

// Count returns how many connections match.
func Count(conns []Conn, match func(Conn) bool) (n int) {
	for c := range Paced(conns) {
		if match(c) {
			n++
		}
	}
	return n
}

// Filter returns the connections that match. It may call match twice for each.
func Filter(conns []Conn, match func(Conn) bool) []Conn {
	n := Count(conns, match)
	switch n {
	case 0:
		return nil
	case len(conns):
		return slices.Clip(conns)
	}
	matching := make([]Conn, 0, n)
	for c := range Paced(conns) {
		if match(c) {
			matching = append(matching, c)
		}
	}
	return matching
}

// Join returns the connections of all lists, in order.
func Join(lists ...[]Conn) []Conn {
	total := 0
	for _, list := range lists {
		total += len(list)
	}
	if only := slices.IndexFunc(lists, func(list []Conn) bool { return len(list) == total }); only >= 0 {
		return slices.Clip(lists[only])
	}
	var pace wait.Pacer
	all := make([]Conn, 0, total)
	for _, list := range lists {
		for part := range slices.Chunk(list, partSize) {
			pace.Rest()
			all = append(all, part...)
		}
	}
	return all
}
