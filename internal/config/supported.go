package config

import "github.com/raftvip/raftvip/internal/announce/message"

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
