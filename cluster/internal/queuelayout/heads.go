package queuelayout

import (
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/tree"
)

// Head is the first task of a sequence in which no task runs.
type Head struct {
	Sequence string
	Task     tree.Item
	// From is when the task became or will become available, in Unix milliseconds.
	From int64
}

// heads orders the Heads of a queue by time, so that a claim visits no blocked task and no delayed sequence.
type heads struct {
	// The items are those that the other fields describe, as of the time now.
	sequences, claims tree.Item
	now               int64
	// order has a leaf with the name of each sequence, under its element of keys. Readers use it without a lock.
	order *tree.Tree
	keys  map[string]string
	// added counts the keys, to make them distinct.
	added uint64
}

// timePrefix returns the beginning of a key of heads.order.
func timePrefix(unixMilli int64) string { return fmt.Sprintf("%019d-", unixMilli) }

func first(item tree.Item) tree.Item {
	for _, child := range item.Children() {
		return child
	}
	return tree.Item{}
}

func (h *heads) follow(queue tree.Item) {
	now := time.Now().UnixMilli()
	if h.order == nil || now < h.now { // after the clock was set back, available tasks would look delayed
		*h = heads{order: tree.New(), keys: map[string]string{}}
	}
	sequences, claims, edit := At(queue, SequenceTasks), At(queue, SequenceTaken), h.order.Edit()
	update := func(at tree.Path, _, _ tree.Item) {
		name := at[0]
		if key, listed := h.keys[name]; listed {
			_ = edit.Delete(tree.Path{key}) // the key is valid
			delete(h.keys, name)
		}
		if task := first(At(sequences, name)); name != "" && task.Exists() && !At(claims, name).Exists() {
			from := max(min(At(task, FieldSince).Value().Int(), now), At(task, FieldDue).Value().Int(), 0)
			h.added++
			h.keys[name] = fmt.Sprintf("%s%.21s-%x", timePrefix(from), task.Key(), h.added)
			_ = edit.Set(tree.Path{h.keys[name]}, tree.StringValue(name))
		}
	}
	diffAt(h.sequences, sequences, 1, func(at tree.Path, before, after tree.Item) {
		if a, b := first(before), first(after); a.Newest() != b.Newest() || !a.Exists() || a.Key() != b.Key() {
			update(at, before, after)
		}
	})
	diffAt(h.claims, claims, 1, update)
	edit.Commit()
	h.sequences, h.claims, h.now, h.order = sequences, claims, now, edit.Tree()
}

// Heads yields the heads of queue, which is the item at path, in the order of Head.From. It leaves out the first skip.
func (x *Indexes) Heads(path tree.Path, queue tree.Item, skip int) iter.Seq[Head] {
	return func(yield func(Head) bool) {
		in := x.open(path, queue)
		in.heads.follow(queue)
		order := in.heads.order.Root()
		in.mu.Unlock()
		for key, entry := range order.ChildrenFrom(min(skip, order.Len())) {
			digits, _, _ := strings.Cut(key, "-")
			from, _ := strconv.ParseInt(digits, 10, 64)
			if name := entry.Value().Str(); !yield(Head{name, first(At(queue, SequenceTasks, name)), from}) {
				return
			}
		}
	}
}
