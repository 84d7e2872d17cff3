package bgp

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// defaultLocalPref is the LOCAL_PREF that routers give a route without one.
const defaultLocalPref = 100

// most caps both attributes. They have 32 bits, but some software treats them as signed, such as
// the API of AWS VPC Route Server.
const most = math.MaxInt32

// medOf returns the MULTI_EXIT_DISC (RFC 4271 5.1.4) for an epoch. Routers prefer the lowest value,
// so it falls with each epoch until it reaches 0.
func medOf(epoch uint64) uint32 { return most - uint32(min(epoch, most)) }

// localPrefOf returns the LOCAL_PREF (RFC 4271 5.1.5) for an epoch. Routers prefer the highest
// value, and every epoch's is above the default.
func localPrefOf(epoch uint64) uint32 {
	return defaultLocalPref + uint32(min(epoch, most-defaultLocalPref))
}

// preferences returns the attributes that rank a newer owner's route above an older one's. Many
// routers rank a route without a MULTI_EXIT_DISC best, so a route with LOCAL_PREF carries both.
func preferences(by message.Preference, epoch uint64) []bgp.PathAttributeInterface {
	med := bgp.NewPathAttributeMultiExitDisc(medOf(epoch))
	switch by {
	case message.PreferNone:
		return nil
	case message.PreferLocalPref:
		return []bgp.PathAttributeInterface{med, bgp.NewPathAttributeLocalPref(localPrefOf(epoch))}
	}
	return []bgp.PathAttributeInterface{med}
}

// communities parses standard ("65000:1", RFC 1997) and large ("65000:1:2", RFC 8092) communities.
func communities(words []string) ([]bgp.PathAttributeInterface, error) {
	var plain []uint32
	var large []*bgp.LargeCommunity
	for _, w := range words {
		if strings.Count(w, ":") == 2 {
			c, err := bgp.ParseLargeCommunity(w)
			if err != nil {
				return nil, fmt.Errorf("community %q: %w", w, err)
			}
			large = append(large, c)
			continue
		}
		as, value, _ := strings.Cut(w, ":")
		a, errA := strconv.ParseUint(as, 10, 16)
		v, errV := strconv.ParseUint(value, 10, 16)
		if errA != nil || errV != nil {
			return nil, fmt.Errorf("community %q: must be like 65000:1 or 65000:1:2", w)
		}
		plain = append(plain, uint32(a<<16|v))
	}
	var all []bgp.PathAttributeInterface
	if len(plain) > 0 {
		all = append(all, bgp.NewPathAttributeCommunities(plain))
	}
	if len(large) > 0 {
		all = append(all, bgp.NewPathAttributeLargeCommunities(large))
	}
	return all, nil
}
