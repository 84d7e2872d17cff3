package config

import (
	"errors"
	"net/netip"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/register"
)

// ParseTiebreak reads the words after the keyword tiebreak. The result has no marker. Errors do not
// repeat the text, which may hold a password by mistake.
func ParseTiebreak(text string) (state.Tiebreak, error) {
	words := strings.Fields(text)
	switch text = strings.Join(words, " "); {
	case text == "off":
		return state.Tiebreak{}, nil
	case text == "owner", text == "lan":
		return state.Tiebreak{Mode: state.TiebreakMode(text)}, nil
	case text == "lan gateway "+state.NoGateway:
		return state.Tiebreak{Mode: state.TiebreakLAN, Gateway: state.NoGateway}, nil
	case len(words) == 3 && strings.HasPrefix(text, "lan gateway "):
		ip, err := netip.ParseAddr(words[2])
		if err != nil || ip.Zone() != "" || !ip.IsGlobalUnicast() && !ip.IsLinkLocalUnicast() {
			return state.Tiebreak{}, errors.New("the gateway must be the IP address of a host on the LAN, or none")
		}
		return state.Tiebreak{Mode: state.TiebreakLAN, Gateway: ip.Unmap().String()}, nil
	case len(words) == 1 && strings.Contains(text, ":"):
		location, err := register.Parse(text)
		return state.Tiebreak{Mode: state.TiebreakRegister, Register: location.String()}, err
	}
	return state.Tiebreak{}, errors.New("must be off, owner, lan, lan gateway ADDRESS, or a register such as ssh://USER@HOST/DIR")
}

func (l *loader) tiebreak(n *syntax.Node) (string, bool) {
	t, err := ParseTiebreak(strings.Join(texts(n.Args()), " "))
	if err != nil {
		l.errorf(n.Pos, "tiebreak: %s", err)
	}
	return t.String(), err == nil
}
