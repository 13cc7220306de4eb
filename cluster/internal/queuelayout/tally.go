package queuelayout

import (
	"cmp"
	"strconv"

	"example.com/gstate/tree"
)

// tally is a sorted multiset of positive numbers. The zero value is empty.
type tally struct {
	committed *tree.Tree
	// pending has the changes of the counts since the last commit.
	pending map[int64]int
}

// add changes the count of a number at the next commit. It ignores a number that is not positive.
func (t *tally) add(number int64, count int) {
	if number <= 0 {
		return
	}
	if t.pending == nil {
		t.pending = map[int64]int{}
	}
	t.pending[number] += count
}

func (t *tally) commit() {
	if t.pending == nil {
		return
	}
	edit := cmp.Or(t.committed, tree.New()).Edit()
	for number, added := range t.pending {
		at := tree.Path{strconv.FormatInt(number, 10)}
		count, _ := edit.Get(at)
		if n := count.Value().Int() + int64(added); n > 0 {
			_ = edit.Set(at, tree.IntValue(n)) // the key is valid
		} else {
			_ = edit.Delete(at)
		}
	}
	edit.Commit()
	t.committed, t.pending = edit.Tree(), nil
}

// counts returns an item that has the count of each number under that number.
func (t *tally) counts() tree.Item {
	if t.committed == nil {
		return tree.Item{}
	}
	return t.committed.Root()
}

// least returns the lowest number that remains without the given counts, or 0.
func (t *tally) least(without map[int64]int64) int64 {
	for key, count := range t.counts().Children() {
		if number, _ := strconv.ParseInt(key, 10, 64); count.Value().Int() > without[number] {
			return number
		}
	}
	return 0
}
