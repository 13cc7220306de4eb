package tree_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/tree"
)

// The pages are short enough for Find to discard candidates, and end between equal values.
func TestFindPagesThroughALongListInItsTypesOrder(t *testing.T) {
	const n, equal = 700, 7
	ranks, edit := shuffledRanks(n), tree.New().Edit()
	for i := range ranks {
		ranks[i] /= equal
		v, err := tree.ValueOf(signup{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(ranks[i])}), Price: price{float64(ranks[i] - 20)}})
		if err = cmp.Or(err, edit.Set(signupsPath.Child(strconv.Itoa(i)), v)); err != nil {
			t.Fatal(err)
		}
	}
	for _, field := range []string{"address", "price"} {
		for _, sign := range []int{1, -1} {
			t.Run(fmt.Sprint(field, " ", sign), func(t *testing.T) {
				want := shuffledRanks(n)
				slices.SortFunc(want, func(a, b int) int { return cmp.Or(sign*(ranks[a]-ranks[b]), a-b) })
				search := tree.Search{OrderBy: field, Descending: sign < 0, Limit: 100}
				for keys := range slices.Chunk(want, search.Limit) {
					page, next, err := tree.Find[signup](edit.Tree(), signupsPath, search)
					if err != nil || len(page) != len(keys) {
						t.Fatalf("after %q: %d children, %v", search.After, len(page), err)
					}
					for i, item := range page {
						if item.Key() != strconv.Itoa(keys[i]) {
							t.Fatalf("after %q, position %d: got %s, want %d", search.After, i, item.Key(), keys[i])
						}
					}
					search.After = next
				}
			})
		}
	}
}
