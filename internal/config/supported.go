package config

import (
	"sync"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A keyword is supported because the reader of its block has a statement for it. This file derives
// the lists of keywords from those readers, so that no second list must be kept in step.

// A keywordTable has the statements of each kind of block.
type keywordTable map[context]map[string]statement

func (t keywordTable) has(ctx context, keyword string) bool {
	_, ok := t[ctx][keyword]
	return ok
}

// skeleton has one block of each kind. Loading it makes each reader declare its statements.
const skeleton = `
global_defs {
}
raft {
	tls {
	}
	register {
	}
}
vrrp_instance a {
}
vrrp_sync_group b {
}
vrrp_script c {
}
vrrp_track_process d {
}
track_file e {
}
cloud f {
}
probe g {
}
bgp h {
	neighbor 192.0.2.1 {
		bfd {
		}
	}
}
`

// declared cannot be a sync.OnceValue, whose initializer would refer to itself through the loader.
var declared struct {
	once  sync.Once
	table keywordTable
}

// supported returns the keywords that always have an effect.
func supported() keywordTable {
	declared.once.Do(func() {
		l := newLoader(Options{HostName: "skeleton"})
		l.declared = keywordTable{}
		tree, _ := syntax.ParseBytes("skeleton", []byte(skeleton), l.parserOptions())
		l.statements(ctxRoot, tree.Nodes, l.rootStatements()) // empty blocks are errors, which do not matter here
		declared.table = l.declared
	})
	return declared.table
}

// supportedVRRP returns the keywords that have an effect only in an instance with "vrrp hybrid" or
// "vrrp only". Those of global_defs have an effect if there is any such instance.
func (l *loader) supportedVRRP() keywordTable {
	return keywordTable{ctxGlobal: l.vrrpGlobalStatements(&vrrpGlobals{}), ctxInstance: l.vrrpStatements(&vrrpBlock{})}
}
