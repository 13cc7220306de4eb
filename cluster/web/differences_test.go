package web_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// lastChange stores two values at a key. It returns the second write as the history lists it, and the plan of its revert.
func lastChange(t *testing.T, node web.Backend, key string, before, after any) (change api.ItemChange, plan api.Revert) {
	t.Helper()
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	apply(t, node, cluster.Put(tree.Path{key}, before))
	revision := node.Status().Revision
	apply(t, node, cluster.Put(tree.Path{key}, after))
	var history api.History
	for request, response := range map[string]any{
		"GET /v1/history?limit=1&path=" + key: &history, fmt.Sprintf("POST /v1/history/revert?dry-run=true&path=%s&rev=%d", key, revision): &plan,
	} {
		err := json.Unmarshal([]byte(readAll(t, exchange{request: request}.perform(t, handler).Body)), response)
		if err != nil {
			t.Fatal(err)
		}
	}
	return history.Changes[0], plan
}

func TestHistoryShowsAnArrayWhoseElementsMovedAsAWhole(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		for _, test := range []struct{ before, after, want string }{
			{`["a","b","c"]`, `["b","c"]`, `x ["a","b","c"]>["b","c"];`},
			{`[0,1,2,3,4,5,6,7,8,9,10]`, `[0,1,2,3,4,5,6,7,8,10]`, `x [0,1,2,3,4,5,6,7,8,9,10]>[0,1,2,3,4,5,6,7,8,10];`},
			{`[1,3]`, `[1,2,3]`, `x [1,3]>[1,2,3];`},
			{`[1,2,3]`, `[2,3,4]`, `x [1,2,3]>[2,3,4];`},
			{`[{"n":1},{"n":2}]`, `[{"n":2},{"n":1}]`, `x [{"n":1},{"n":2}]>[{"n":2},{"n":1}];`},
			{`{"a":[1,2],"b":1,"c":[[1,2],[3]]}`, `{"a":[2],"b":2,"c":[[2],[3]]}`, `x.a [1,2]>[2];x.b 1>2;x.c.0 [1,2]>[2];`},
			// Each of these elements has kept its index, so a long array does not hide a small change.
			{`[1,2]`, `[1,2,3,4]`, `x.2 >3;x.3 >4;`},
			{`[1,2,3]`, `[1,2]`, `x.2 3>;`},
			{`[{"a":1,"b":1},{"a":2},5]`, `[{"a":3,"b":3},{"a":4},5]`, `x.0.a 1>3;x.0.b 1>3;x.1.a 2>4;`},
			{`{"0":"a","1":"b"}`, `{"0":"b"}`, `x.0 "a">"b";x.1 "b">;`},
		} {
			apply(t, node, cluster.Delete(tree.Path{"x"}))
			change, plan := lastChange(t, node, "x", json.RawMessage(test.before), json.RawMessage(test.after))
			var listed, undone strings.Builder
			for _, c := range change.Changes {
				fmt.Fprintf(&listed, "%s %s>%s;", c.Path, string(c.Old), string(c.New))
			}
			for _, c := range plan.Changes {
				fmt.Fprintf(&undone, "%s %s>%s;", c.Path, string(c.New), string(c.Old))
			}
			if listed.String() != test.want || undone.String() != test.want {
				t.Errorf("%s to %s: the history has %s, and the revert undoes %s, want %s", test.before, test.after, &listed, &undone, test.want)
			}
		}
	})
}

func TestOmittedDifferencesCountEntriesAndItems(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		const records = 300
		users := map[string]any{}
		for i := range records {
			users[fmt.Sprint("u", i)] = map[string]any{"a": 1, "b": 2, "text": strings.Repeat("x", 400)}
		}
		change, _ := lastChange(t, node, "a", users, map[string]any{})
		_, plan := lastChange(t, node, "b", map[string]any{}, users)
		unlisted := records - len(change.Changes) - len(change.Summaries)
		if unlisted == 0 || change.OmittedEntries != unlisted || plan.OmittedEntries != unlisted || change.OmittedDeleted != 4*unlisted {
			t.Errorf("%d records are not listed; the history counts %d with %d items, and the revert %d", unlisted, change.OmittedEntries, change.OmittedDeleted, plan.OmittedEntries)
		}
		change, _ = lastChange(t, node, "c", map[string]any{"users": users}, map[string]any{})
		if want := (api.ChangeSummary{Path: "c.users", OldItems: 4*records + 1, OldChildren: records}); len(change.Summaries) != 1 || change.Summaries[0] != want {
			t.Errorf("got the summaries %+v, want %+v", change.Summaries, want)
		}
	})
}
