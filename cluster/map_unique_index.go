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
	path   tree.Path
	remove func()
}

// ensure indexes the map by tuple, unless it is small or has that index.
func (x *uniqueIndexes) ensure(m mapHandle, tuple tree.Tuple) {
	now := m.node.Tree()
	if !worthIndexing(now, m.path) {
		return
	}
	key := uniqueIndexKey{m.path.String(), strings.Join(tuple.Names(), "\x00")}
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, known := x.all[key]; known {
		return
	}
	query, err := tuple.IndexQuery(m.path)
	if err != nil {
		return // the search needs no index
	}
	if len(x.all) >= 2*x.kept {
		x.sweep(now)
	}
	x.all[key] = uniqueIndex{m.path, m.node.addIndex(query)}
}

// sweep removes the indexes of the maps that have shrunk or are gone, so that deleted tenants do not accumulate.
func (x *uniqueIndexes) sweep(now *tree.Tree) {
	kept := make(map[uniqueIndexKey]uniqueIndex)
	for key, index := range x.all {
		if worthIndexing(now, index.path) {
			kept[key] = index
		} else {
			index.remove()
		}
	}
	x.all, x.kept = kept, len(kept)
}

func worthIndexing(t *tree.Tree, path tree.Path) bool {
	item, _ := t.Get(path)
	return item.Len() >= minIndexedEntries
}
