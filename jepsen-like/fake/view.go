package fake

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
)

// view is the part of the tree that a query covers.
type view struct {
	path  string
	count bool
	field string
	// tree holds the items at and under path.
	tree *model.Tree
}

// newView parses a query. It supports only the forms that the workloads use.
func newView(query url.Values) view {
	v := view{path: slashed(query.Get("path")), tree: model.New()}
	var form struct {
		Children json.RawMessage            `json:"_"`
		Where    map[string]json.RawMessage `json:"where"`
	}
	// A query that is not an object selects the whole value.
	_ = json.Unmarshal([]byte(query.Get("query")), &form)
	v.count = string(form.Children) == `"$count"`
	for field := range form.Where {
		v.field = field
	}
	return v
}

func (v *view) isRoot() bool { return v.path == "" }

// follow applies changes, and reports whether any is in the view.
func (v *view) follow(changes []change) (touched bool) {
	for _, c := range changes {
		unseen := func(part history.Change) bool { return !v.sees(slashed(part.Path)) }
		within := slices.DeleteFunc(slices.Clone(c.parts), unseen)
		if err := v.tree.Follow(within, c.revision); err != nil {
			panic("fake: invalid change: " + err.Error())
		}
		touched = touched || v.isRoot() || len(within) > 0
	}
	return touched
}

// sees reports whether an item is at or beneath the path.
func (v *view) sees(item string) bool {
	return v.isRoot() || item == v.path || strings.HasPrefix(item, v.path+"/")
}

func (v *view) exists() bool { return v.tree.Has(v.path) }

// result returns the JSON of the result.
func (v *view) result() []byte { return jsonOf(model.Value{JSON: v.value(), Is: true}) }

func (v *view) value() any {
	at, _ := v.tree.Get(v.path)
	members, isObject := at.JSON.(map[string]any)
	switch {
	case !isObject:
		return at.JSON
	case v.count:
		return len(members)
	}
	for key, member := range members {
		fields, _ := member.(map[string]any)
		if _, has := fields[v.field]; v.field != "" && !has {
			delete(members, key)
		}
	}
	return members
}
