package recipe

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"example.com/gstate/tree"
)

const (
	// stuckKey is the field of a backlog that lists its stuck entries.
	stuckKey = "stuck"
	// entriesKey is the field of those that has the hung and failing ones.
	entriesKey = "entries"
	// storedStuck bounds each list of one instance, and listedStuck each list of a reconciler.
	storedStuck, listedStuck = 5, 20
)

// StuckEntry is an entry of a [Reconciler] whose last call has failed, or whose call has run for a minute.
// An entry whose last call has returned [GiveUp] is a [GivenUpEntry] instead.
type StuckEntry struct {
	// Key is empty if the entry has been deleted, or if the [Access] rejects its path.
	Key string
	// Instance is the name of the entry's owner.
	Instance string
	// Hung reports that a call has been running from Since on. Otherwise all calls have failed since then.
	Hung  bool
	Since time.Time
}

// GivenUpEntry is an entry of a [Reconciler] whose last call has returned [GiveUp].
type GivenUpEntry struct {
	// Key is empty if the entry has been deleted, or if the [Access] rejects its path.
	Key string
	// Instance is the name of the entry's owner.
	Instance string
	// Since is the time from which all of that instance's calls for the entry have given up.
	Since time.Time
}

// addStuck inserts e into a sorted list of bounded length. Hung calls go first, because they occupy workers. The order
// is total, so that the same entries always give the same list.
func addStuck(list []StuckEntry, e StuckEntry, limit int) []StuckEntry {
	i, _ := slices.BinarySearchFunc(list, e, func(a, b StuckEntry) int {
		switch {
		case a.Hung == b.Hung:
			return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key))
		case a.Hung:
			return -1
		}
		return 1
	})
	list = slices.Insert(list, i, e)
	return list[:min(len(list), limit)]
}

// keyDigest is stored in place of a key, because a caller may be allowed to read the recipe's items but not the entry.
func keyDigest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:12])
}

// stuckValue returns the stored form of the two lists of the set's entries.
func (s entrySet) stuckValue(stuck, givenUp []StuckEntry) tree.Value {
	fields := map[string]tree.Value{
		"collection": tree.StringValue(s.String()), "map": tree.BoolValue(s.isMap), entriesKey: listValue(stuck),
	}
	if len(givenUp) > 0 {
		fields[givenUpKey] = listValue(givenUp)
	}
	return tree.ObjectValue(fields)
}

// listValue returns the stored form of one list.
func listValue(list []StuckEntry) tree.Value {
	entries := make(map[string]tree.Value, len(list))
	for _, e := range list {
		entries[keyDigest(e.Key)] = tree.ObjectValue(map[string]tree.Value{"since": tree.IntValue(e.Since.UnixMilli()), "hung": tree.BoolValue(e.Hung)})
	}
	return tree.ObjectValue(entries)
}

func childValue(item tree.Item, key string) tree.Value {
	child, _ := item.Child(key)
	return child.Value()
}

// collectionOf returns the location of the entries to which a stored list refers.
func collectionOf(stored tree.Item) (tree.Group, error) {
	text := childValue(stored, "collection").Str()
	if !childValue(stored, "map").Bool() {
		return tree.Internals.ParseGroup(text)
	}
	path, err := tree.ParsePath(text)
	return tree.Internals.ChildrenOf(path), err
}

// StuckEntries returns the entries of the [Reconciler] at path that have hung or failed for the longest, with the hung ones
// first: at most 5 for each instance, and 20 in all. Instances publish them every 5 s. StuckEntries does not block.
//
// The recipe stores hashes of the keys, so a caller that may read only its path can test a guess, but cannot list them.
// If any entry is stuck, finding the keys takes time proportional to the size of the collection.
func (in *Inspector) StuckEntries(path tree.Path) []StuckEntry {
	return in.publishedEntries(path, entriesKey)
}

// GivenUpEntries returns the entries of the [Reconciler] at path that have been given up for the longest: at most 5 for each
// instance, and 20 in all. It does not block, and finds the keys as [Inspector.StuckEntries] does, at the same cost.
func (in *Inspector) GivenUpEntries(path tree.Path) []GivenUpEntry {
	var list []GivenUpEntry
	for _, e := range in.publishedEntries(path, givenUpKey) {
		list = append(list, GivenUpEntry{Key: e.Key, Instance: e.Instance, Since: e.Since})
	}
	return list
}

// publishedEntries merges the lists that the instances store in the given field, and finds their keys.
func (in *Inspector) publishedEntries(path tree.Path, field string) []StuckEntry {
	var list []StuckEntry // with digests for keys
	var last tree.Item
	instances, _ := in.tree.Get(path.Child("instances"))
	for name, instance := range instances.Children() {
		published, _ := instance.Child(backlogKey)
		stored, _ := published.Child(stuckKey)
		entries, _ := stored.Child(field)
		for digest, e := range entries.Children() {
			entry := StuckEntry{Key: digest, Instance: name, Hung: childValue(e, "hung").Bool(), Since: time.UnixMilli(childValue(e, "since").Int())}
			list, last = addStuck(list, entry, listedStuck), stored
		}
	}
	if len(list) == 0 {
		return nil
	}
	wanted := make(map[string][]int, len(list))
	for i, e := range list {
		wanted[e.Key], list[i].Key = append(wanted[e.Key], i), ""
	}
	group, err := collectionOf(last)
	if err != nil {
		return list
	}
	root, _ := in.tree.Get(group.Root())
	for entry := range group.Diff(tree.Item{}, root) {
		digest := keyDigest(entry.Key)
		if wanted[digest] == nil {
			continue
		}
		if at, err := group.Path(entry.Key); err != nil || in.access != nil && in.access(at) != nil {
			continue
		}
		for _, i := range wanted[digest] {
			list[i].Key = entry.Key
		}
		if delete(wanted, digest); len(wanted) == 0 {
			break
		}
	}
	return list
}
