// Package owned says which items at a declared path belong to the recipe. Everything else there is ordinary data or
// another recipe. Recipes, reverts, exports and imports share this one table. The state machine has its own list
// of the parts of queues, schedules and reactions, which must not change within a feature level.
package owned

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// parts has the children of the recipes that use fixed keys. The number is how far below that child the
// independent units are, such as the tasks of a queue.
var parts = map[string]map[string]int{
	"queue":      {"tasks": 1, "taken": 1, "dead": 1, "unique": 1, "delayed": 3, "paused": 0, "times": 0, "sequence-tasks": 2, "sequence-taken": 1, "queue-workers": 1},
	"schedule":   {"status": 0, "running": 0, "paused": 0, "requested": 0},
	"reaction":   {"line": 1, "cursor": 0},
	"semaphore":  {"line": 1, "limit": 0},
	"barrier":    {"waiting": 1, "met": 1},
	"partitions": {"instances": 1, "owners": 1},
}

// entries lists the parts whose units describe running processes, and so must end with their lease or owner.
var entries = map[string][]string{
	"queue":      {"taken", "sequence-taken", "queue-workers"},
	"schedule":   {"running"},
	"reaction":   {"line"},
	"semaphore":  {"line", "limit"},
	"barrier":    {"waiting", "met"},
	"partitions": {"instances", "owners"},
}

// HasEntries reports whether a recipe of the given kind has leased or owned entries at the given depth below its
// child key. An empty kind stands for any kind.
func HasEntries(kind, key string, depth int) bool {
	for other, keys := range entries {
		if (kind == "" || kind == other) && slices.Contains(keys, key) && parts[other][key] == depth {
			return true
		}
	}
	return false
}

const (
	// PointerPrefix begins the key of a queue's child that names another path with its dead letters.
	PointerPrefix = "dead-at-"
	// QueueField is the field in which a dead letter at such a path names its queue.
	QueueField = "queue"
)

// HasParts reports whether recipes of the given kind store their items under fixed keys.
func HasParts(kind string) bool { return parts[kind] != nil }

// RecordsProgress reports whether the built-in recipe of the given kind has the class progress.
func RecordsProgress(kind string) bool {
	return kind == "queue" || kind == "schedule" || kind == "reaction"
}

// IsPart reports whether key is one of the kind's fixed keys.
func IsPart(kind, key string) bool {
	_, fixed := parts[kind][key]
	return fixed || kind == "queue" && strings.HasPrefix(key, PointerPrefix)
}

// UnitDepth returns how far below a part the items are that make sense without their siblings.
func UnitDepth(kind, key string) int { return parts[kind][key] }

// PointerKey returns the key of a queue's pointer to the dead letters at store.
func PointerKey(store tree.Path) string {
	return fmt.Sprintf("%s%.6x", PointerPrefix, sha256.Sum256([]byte(store.String())))
}

// Stores returns the paths that the pointers of queue name.
func Stores(queue tree.Item) (stores []tree.Path) {
	if queue.Kind() != tree.Object {
		return nil
	}
	for key, pointer := range queue.ChildrenFrom(queue.Position(PointerPrefix)) {
		if !strings.HasPrefix(key, PointerPrefix) {
			break
		}
		if path, err := tree.ParsePath(pointer.Value().Str()); err == nil && len(path) > 0 {
			stores = append(stores, path)
		}
	}
	return stores
}

// QueueOf returns the path of the queue that has stored item as a dead letter outside its default path, or nil.
func QueueOf(item tree.Item) tree.Path {
	name, _ := item.Child(QueueField)
	if name.Kind() != tree.String {
		return nil
	}
	deliveries, _ := item.Child("deliveries")
	path, err := tree.ParsePath(name.Value().Str())
	if _, hasValue := item.Child("value"); err != nil || len(path) == 0 || !hasValue || deliveries.Kind() != tree.Int {
		return nil
	}
	return path
}

// IsRandomKey reports whether key can be a result of crypto/rand.Text, as the key of a lock's entry is.
func IsRandomKey(key string) bool {
	const minLength = 26
	return len(key) >= minLength && !strings.ContainsFunc(key, func(c rune) bool { return (c < 'A' || c > 'Z') && (c < '2' || c > '7') })
}

// Walk calls visit for item, which is at path, and for the children of each item for which visit returns true.
func Walk(path tree.Path, item tree.Item, visit func(tree.Path, tree.Item) bool) {
	if item.Exists() && visit(path, item) {
		for key, child := range item.Children() {
			Walk(path.Child(key), child, visit)
		}
	}
}

// Letters calls visit for the dead letters at or below item, which is at path, with the result of [QueueOf].
func Letters(path tree.Path, item tree.Item, visit func(at tree.Path, letter tree.Item, queue tree.Path)) {
	if queue := QueueOf(item); queue != nil {
		visit(path, item, queue)
		return
	}
	const fields = 3
	for key, child := range item.Children() {
		if child.Count() >= fields {
			Letters(path.Child(key), child, visit)
		}
	}
}
