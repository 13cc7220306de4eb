package history

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

func TestRevertDoesNotTakeOneElementForAnother(t *testing.T) {
	list := tree.Path{"doc", "list"}
	const stored = `[{"n":1},{"n":2},{"n":3}]`
	put := func(text string, keys ...string) cluster.Op {
		return cluster.Put(list.Child(keys...), json.RawMessage(text))
	}
	add := cluster.Append(list, map[string]int{"n": 4})
	gap := cluster.Delete(list.Child("1"))
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		for name, test := range map[string]struct {
			writes   []cluster.Op
			reverted tree.Path
			// want is empty for a refusal.
			want string
		}{
			"shifted":                {[]cluster.Op{cluster.RemoveAt(list, 0)}, tree.Path{"1"}, ""},
			"shifted off the end":    {[]cluster.Op{cluster.RemoveAt(list, 0)}, tree.Path{"2"}, ""},
			"a field of it":          {[]cluster.Op{cluster.RemoveAt(list, 0), add}, tree.Path{"2", "n"}, ""},
			"shifted and edited":     {[]cluster.Op{cluster.RemoveAt(list, 1), add, put(`9`, "1", "n")}, tree.Path{"2"}, ""},
			"reordered":              {[]cluster.Op{put(`[{"n":3},{"n":2},{"n":1}]`)}, tree.Path{"2"}, ""},
			"swapped beside an edit": {[]cluster.Op{put(`[{"n":9},{"n":3},{"n":2}]`)}, tree.Path{"1"}, ""},
			"shifted beside an edit": {[]cluster.Op{put(`[{"n":9},{"n":3},{"n":4}]`)}, tree.Path{"1"}, ""},
			"edited beside a swap":   {[]cluster.Op{put(`[{"n":9},{"n":3},{"n":2}]`)}, tree.Path{"0"}, `[{"n":1},{"n":3},{"n":2}]`},
			"its index was reused":   {[]cluster.Op{cluster.RemoveAt(list, 2), add}, tree.Path{"2"}, ""},
			"edited":                 {[]cluster.Op{put(`9`, "2", "n"), add}, tree.Path{"2"}, `[{"n":1},{"n":2},{"n":3},{"n":4}]`},
			"before a shift":         {[]cluster.Op{put(`9`, "0", "n"), cluster.RemoveAt(list, 1)}, tree.Path{"0"}, `[{"n":1},{"n":3}]`},
			"removed at the end":     {[]cluster.Op{cluster.RemoveAt(list, 2)}, tree.Path{"2"}, stored},
			"a refilled gap":         {[]cluster.Op{gap, put(`9`, "1")}, tree.Path{"1"}, stored},
			"a closed gap":           {[]cluster.Op{gap, put(`[{"n":1},{"n":3}]`)}, tree.Path{"1"}, ""},
			"shifted into a gap":     {[]cluster.Op{gap, put(`[{"n":1},{"n":9}]`)}, tree.Path{"2"}, ""},
			"shifted across a gap":   {[]cluster.Op{gap, cluster.RemoveAt(list, 0)}, tree.Path{"2"}, ""},
			"removed after a gap":    {[]cluster.Op{gap, cluster.Delete(list.Child("2"))}, tree.Path{"2"}, `{"0":{"n":1},"2":{"n":3}}`},
			"edited with an append":  {[]cluster.Op{put(`[{"n":9},{"n":2},{"n":3},{"n":4}]`)}, tree.Path{"0", "n"}, `[{"n":1},{"n":2},{"n":3},{"n":4}]`},
			"edited with a removal":  {[]cluster.Op{put(`[{"n":9},{"n":2}]`)}, tree.Path{"0"}, `[{"n":1},{"n":2}]`},
			"moved to the end":       {[]cluster.Op{put(`[{"n":9},{"n":2},{"n":3},{"n":1}]`)}, tree.Path{"0"}, ""},
			"a sliding window":       {[]cluster.Op{put(`[{"n":2},{"n":3},{"n":4}]`)}, tree.Path{"2"}, ""},
			"cleared and refilled":   {[]cluster.Op{put(`null`), put(`[{"n":2},{"n":3}]`)}, tree.Path{"2"}, ""},
			"deleted and refilled":   {[]cluster.Op{cluster.Delete(list), put(`[{"n":3}]`)}, tree.Path{"2", "n"}, ""},
			"refilled and edited":    {[]cluster.Op{put(`[]`), put(`[{"n":2},{"n":3}]`), put(`1`, "1", "x")}, tree.Path{"2"}, ""},
			"cleared by an object":   {[]cluster.Op{put(`{}`), put(`[{"n":2},{"n":3}]`)}, tree.Path{"2"}, ""},
			"refilled without it":    {[]cluster.Op{put(`[]`), put(`[{"n":1},{"n":2}]`)}, tree.Path{"2"}, stored},
			"removed and moved":      {[]cluster.Op{cluster.RemoveAt(list, 2), put(`{"n":3}`, "0")}, tree.Path{"2"}, ""},
			"repeated after a gap":   {[]cluster.Op{gap, put(`{"n":2}`, "3")}, tree.Path{"1"}, `[{"n":1},{"n":2},{"n":3},{"n":2}]`},
			"the whole array":        {[]cluster.Op{cluster.RemoveAt(list, 0)}, nil, stored},
		} {
			past := scenarios.Must(node.Apply(ctx, cluster.Delete(list), put(stored))).Revision
			for _, op := range test.writes {
				scenarios.MustApply(t, node, op)
			}
			_, err := node.Revert(ctx, list.Child(test.reverted...), past)
			got, _ := node.Tree().Get(list)
			refused := errors.Is(err, cluster.ErrWrongKind) && strings.Contains(err.Error(), "revert the whole array doc.list")
			if refused != (test.want == "") || !refused && (err != nil || got.Value().String() != test.want) {
				t.Errorf("%s: got %v and %v, want %q", name, got.Value(), err, test.want)
			}
		}
	})
}
