package config

import (
	"maps"
	"slices"
)

// BlockKeywords lists what the loader knows in one kind of block. All lists are sorted.
type BlockKeywords struct {
	// Block is the keyword that opens it, or "top level".
	Block string
	// Supported always have an effect, VRRPOnly where an instance speaks VRRP.
	Supported, VRRPOnly []string
	// Ignored has the keywords that load with a warning, by the reason that the warning gives.
	// A * in a keyword stands for any text.
	Ignored map[string][]string
}

// Reference returns the loader's keyword tables, from which the documentation is generated.
func Reference() []BlockKeywords {
	var blocks []BlockKeywords
	for _, ctx := range contexts {
		b := BlockKeywords{
			Block:     string(ctx),
			Supported: supported(ctx).names(),
			VRRPOnly:  supportedVRRP(ctx).names(),
			Ignored:   make(map[string][]string),
		}
		for _, keyword := range slices.Sorted(maps.Keys(noEffectTable[ctx])) {
			if reason := noEffectTable[ctx][keyword]; !slices.Contains(b.VRRPOnly, keyword) {
				b.Ignored[reason] = append(b.Ignored[reason], keyword)
			}
		}
		blocks = append(blocks, b)
	}
	return blocks
}

func (ks keywords) names() (sorted []string) {
	for _, k := range ks {
		sorted = append(sorted, k.name)
	}
	slices.Sort(sorted)
	return sorted
}
