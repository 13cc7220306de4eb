package cluster

import (
	"strings"
	"sync"

	"example.com/gstate/tree"
)

// minIndexedEntries is the size from which a map with a unique field gets an index. A service can have
// a map for each tenant, and most of those are scanned faster than their indexes could be maintained.
const minIndexedEntries = 64

// uniqueIndexes has the indexes that serve Map.Unique. The node owns them, because handles are made for each request
// and never closed. The zero value is ready to use.
type uniqueIndexes struct {
	mu  sync.Mutex
	all map[uniqueIndexKey]uniqueIndex
	// kept is the number of indexes after the last sweep.
	kept int
}

type uniqueIndexKey struct{ path, fields string }

type uniqueIndex struct {
	path tree.Path
	// build builds the index at its first call. The other calls wait for that.
	build func() (remove func())
}

// indexUnique indexes the map by tuple, unless it is small or has that index.
func (m mapHandle) indexUnique(tuple tree.Tuple) {
	m.node.uniqueIndexes.ensure(m.node.Tree(), m.path, tuple.Names(), func() (remove func()) {
		query, err := tuple.IndexQuery(m.path)
		if err != nil {
			return func() {} // the search needs no index
		}
		return m.node.addIndex(query)
	})
}

// ensure calls build, unless the map at path is small in now or has an index of these fields. It waits for that index, but
// not for those of other maps, because a large one takes seconds to build.
func (x *uniqueIndexes) ensure(now *tree.Tree, path tree.Path, fields []string, build func() (remove func())) {
	if !worthIndexing(now, path) {
		return
	}
	key := uniqueIndexKey{path.String(), strings.Join(fields, "\x00")}
	x.mu.Lock()
	index, known := x.all[key]
	if !known {
		if len(x.all) >= 2*x.kept {
			x.sweep(now)
		}
		index = uniqueIndex{path, sync.OnceValue(build)}
		x.all[key] = index
	}
	x.mu.Unlock()
	index.build()
}

// sweep removes the indexes of the maps that have shrunk or are gone, so that deleted tenants do not accumulate.
// The caller holds mu.
func (x *uniqueIndexes) sweep(now *tree.Tree) {
	kept := make(map[uniqueIndexKey]uniqueIndex)
	for key, index := range x.all {
		if worthIndexing(now, index.path) {
			kept[key] = index
		} else {
			remove := index.build()
			remove()
		}
	}
	x.all, x.kept = kept, len(kept)
}

func worthIndexing(t *tree.Tree, path tree.Path) bool {
	item, _ := t.Get(path)
	return item.Len() >= minIndexedEntries
}
