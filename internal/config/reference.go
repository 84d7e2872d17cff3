package config

import (
	"maps"
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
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

// supported returns the keywords of a kind of block that always have an effect. They are bound to
// blank values.
func supported(ctx context) keywords {
	c := new(Config)
	return map[context]func() keywords{
		ctxRoot:     func() keywords { return rootKeywords(c) },
		ctxGlobal:   func() keywords { return globalKeywords(c, newDefaults(), nil) },
		ctxRaft:     func() keywords { return raftKeywords(&c.Raft, &c.Mail) },
		ctxTLS:      c.Raft.TLS.keywords,
		ctxRegister: c.Raft.Register.keywords,
		ctxInstance: (&instanceBlock{Instance: new(Instance)}).keywords,
		ctxSync:     new(syncGroup).keywords,
		ctxScript:   new(Script).keywords,
		ctxProcess:  new(Process).keywords,
		ctxFile:     new(File).keywords,
		ctxCloud:    new(Cloud).keywords,
		ctxProbe:    new(Probe).keywords,
		ctxBGP:      new(BGP).keywords,
		ctxNeighbor: func() keywords { return neighborKeywords(new(message.Neighbor)) },
		ctxBFD:      func() keywords { return bfdKeywords(new(message.BFD)) },
	}[ctx]()
}

// supportedVRRP returns the keywords that have an effect only in an instance with "vrrp hybrid" or
// "vrrp only". Those of global_defs have an effect if there is any such instance.
func supportedVRRP(ctx context) keywords {
	return map[context]keywords{ctxGlobal: newDefaults().vrrpKeywords(), ctxInstance: new(vrrpBlock).keywords()}[ctx]
}
