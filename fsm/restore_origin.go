package fsm

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// An origin is a hash that identifies a restored backup. A cluster uses its origins to decide whether it
// may add to a store of backups. The last origin alone is not enough for that, because a cluster can be
// restored or recovered again before it has stored a backup.
const (
	originBytes = 8
	// maxAncestors is how many origins a state keeps in addition to the last one.
	maxAncestors = 64
	// ancestorsSeparator ends the name in a Backup.Cluster that [State.Descendant] has returned.
	ancestorsSeparator = "\x00"
)

// RestoredFrom reports whether the last restore, from feature level 4 on, was of a [Backup] with
// the given Cluster and Taken. From level 5 on, the 64 restores before it count too, including
// those that the state has inherited through [State.Descendant].
func (s State) RestoredFrom(cluster string, taken uint64) bool {
	for origin := range slices.Chunk(originsIn(s.Settings), originBytes) {
		if len(origin) == originBytes && binary.BigEndian.Uint64(origin) == originOf(cluster, taken) {
			return true
		}
	}
	return false
}

// Descendant returns a [Backup].Cluster that stands for cluster, and also passes on the origins of s.
// After a restore of that backup, [State.RestoredFrom] holds for cluster and for what it holds for in s.
// The backup must be restored at feature level 5 or higher.
func (s State) Descendant(cluster string) string {
	return cluster + ancestorsSeparator + string(originsIn(s.Settings))
}

// originsIn returns the ancestors and the last origin as big-endian numbers, the oldest first.
func originsIn(settings *tree.Tree) []byte {
	ancestors, _ := settings.Get(tree.Path{settingAncestors})
	origins := ancestors.Value().Bytes()
	if last, ok := settings.Get(tree.Path{settingOrigin}); ok {
		origins = binary.BigEndian.AppendUint64(origins, uint64(last.Value().Int()))
	}
	return origins
}

// recordOrigin records that b is being restored.
func (d *Draft) recordOrigin(b Backup) {
	cluster := b.Cluster
	if levelIn(d.settings) >= protocol.AncestorsLevel {
		var inherited string
		cluster, inherited, _ = strings.Cut(cluster, ancestorsSeparator)
		ancestors := append(originsIn(d.settings), inherited[len(inherited)%originBytes:]...)
		if len(ancestors) > 0 {
			d.writeSetting(tree.Path{settingAncestors}, tree.BytesValue(ancestors[max(0, len(ancestors)-maxAncestors*originBytes):]))
		}
	}
	d.writeSetting(tree.Path{settingOrigin}, tree.IntValue(int64(originOf(cluster, b.Taken))))
}

func originOf(cluster string, taken uint64) uint64 {
	h := fnv.New64a()
	h.Write(append(binary.AppendUvarint(nil, taken), cluster...))
	return h.Sum64()
}
