package config

import (
	"slices"
	"strconv"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// MaxKnockPorts limits the knock_ports of an instance.
const MaxKnockPorts = 16

func (l *loader) knockPorts(n *syntax.Node) (ports []uint16, _ bool) {
	if len(n.Args()) == 0 || len(n.Args()) > MaxKnockPorts {
		l.errorf(n.Pos, "knock_ports: must be 1 to %d TCP ports, separated by blanks", MaxKnockPorts)
		return nil, false
	}
	for _, w := range n.Args() {
		port, ok := l.integerWord(w.Pos, n.Keyword(), w.Text, 1, 65535)
		if !ok {
			return nil, false
		}
		ports = append(ports, uint16(port))
	}
	slices.Sort(ports)
	return slices.Compact(ports), true
}

func formatPorts(ports []uint16) string {
	var words []string
	for _, port := range ports {
		words = append(words, strconv.Itoa(int(port)))
	}
	return joinWords(words...)
}
